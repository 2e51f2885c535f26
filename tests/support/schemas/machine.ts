/** A registry on a simulated broker. */

import assert from "node:assert/strict";
import { openSimulatedBroker } from "../brokers/simulated_broker.ts";
import type { TestBroker } from "../brokers/test_broker.ts";
import { SeededRandom } from "../simulation/seeded_random.ts";
import { SimulatedClock } from "../simulation/simulated_clock.ts";
import { SimulatedDisk } from "../simulation/simulated_disk.ts";
import { Rest } from "./rest.ts";

export class Machine {
  readonly clock = new SimulatedClock();
  disk: SimulatedDisk;
  broker!: TestBroker["broker"];
  #epoch = 0;

  constructor(readonly random = new SeededRandom(1)) {
    this.disk = new SimulatedDisk({ random, clock: this.clock });
  }

  /** Cuts the power, and starts a broker. */
  async restart(): Promise<Rest> {
    this.disk = this.disk.restart();
    this.broker = (await openSimulatedBroker({ ...this, epoch: ++this.#epoch })).broker;
    return Rest.of(this.broker);
  }
}

/** Defines a registry test, which ends by checking that the registry's state survives a power failure. */
export function registryTest(name: string, test: (rest: Rest, machine: Machine) => Promise<void>): void {
  Deno.test(name, async () => {
    const machine = new Machine();
    const rest = await machine.restart();
    await test(rest, machine);
    const stateOf = (rest: Rest) =>
      Promise.all(
        ["/schemas?subjectPrefix=:*:&deleted=true", "/config", "/mode", "/config/s"].map((path) =>
          rest.call(`GET ${path}`)
        ),
      );
    assert.deepEqual(await stateOf(Rest.of(machine.broker)), await stateOf(await machine.restart()));
  });
}

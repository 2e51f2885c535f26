/** How long reads and writes of a healthy partition wait while there is trouble elsewhere on the volume. */

import { Command } from "@commander-js/extra-typings";
import { onWire, untilEachWritten, writeEach } from "../../tests/slow/cluster/trouble/support.ts";
import { batchOf, type WireClient } from "../../tests/support/brokers/wire_broker.ts";
import { type BrokerProcess, startBroker } from "../../tests/support/processes/broker_process.ts";
import { succeeds } from "../../tests/support/processes/programs.ts";
import { InjectedFaults } from "../../tests/support/volumes/injected_faults.ts";
import { mountImage } from "../../tests/support/volumes/small_volume.ts";
import { onlyFlag, roundsFlag } from "../support/flags.ts";
import { median, pause } from "../support/tools.ts";

/** Longer than the default session. */
const WATCH_MS = 12_000;

interface Trouble {
  /** Partitions of the topic `sick`. */
  readonly sick: number;
  readonly hasSecondFolder?: boolean;
  readonly refusesWrites?: boolean;
  begin(broker: BrokerProcess, faults: InjectedFaults): unknown;
}

function hanging(sick: number, part: string): Trouble {
  return {
    sick,
    begin(broker, faults) {
      faults.start("hang", part);
      writeEach(broker, "sick", sick).catch(() => {});
    },
  };
}

async function fill(broker: BrokerProcess): Promise<void> {
  while (String(await writeEach(broker, "sick", 1, "x".repeat(100_000))) === "0");
}

const troubles: Record<string, Trouble> = {
  "none": { sick: 1, begin() {} },
  "8 partitions hang": hanging(8, "/sick/"),
  "40 partitions hang": hanging(40, "/sick/"),
  "100 partitions hang": hanging(100, "/sick/"),
  "a second folder with 100 partitions hangs": { ...hanging(200, "/second"), hasSecondFolder: true },
  "the volume fills up": { sick: 1, refusesWrites: true, begin: fill },
  "a hidden quota is reached": {
    sick: 1,
    refusesWrites: true,
    async begin(broker, faults) {
      faults.start("hide capacity", broker.dataFolder);
      await pause(1500);
      await fill(broker);
    },
  },
  "1,200 partitions meet a limit of 256 files": {
    sick: 1,
    async begin(broker) {
      succeeds("prlimit", "--nofile=256", `--pid=${broker.pid()}`);
      await onWire(broker, (wire) => wire.createTopic("wide", {}, 1200));
      await untilEachWritten(broker, "wide", 1200);
    },
  },
  "the leases and the assignment are emptied": {
    sick: 1,
    begin({ dataFolder }) {
      for (const file of ["controller.lease", "brokers/0.json", "assignment.json"]) {
        Deno.truncateSync(`${dataFolder}/__cluster/${file}`);
      }
    },
  },
};

/** Returns the longest time between two successful requests, in ms. */
function longestGap(broker: BrokerProcess, ask: (wire: WireClient) => Promise<{ errorCode: number }>): Promise<number> {
  return onWire(broker, async (wire) => {
    let lastMs = performance.now();
    let longestMs = 0;
    for (const endMs = lastMs + WATCH_MS; performance.now() < endMs; await pause(2)) {
      const { errorCode } = await ask(wire);
      longestMs = Math.max(longestMs, performance.now() - lastMs);
      if (errorCode === 0) lastMs = performance.now();
    }
    return longestMs;
  });
}

/** Returns the longest gaps of reads from memory, reads from the volume, and writes. */
async function measure({ sick, hasSecondFolder, begin }: Trouble): Promise<number[]> {
  using faults = new InjectedFaults();
  using volume = await mountImage(256 * 1024 * 1024);
  if (volume === null) throw new Error("cannot mount a volume");
  const broker = await startBroker({
    dataFolder: `${volume.folder}/data`,
    otherFolders: hasSecondFolder ? [`${volume.folder}/second`] : [],
    settings: { "node.id": "0" },
    environment: faults.environment,
  });
  try {
    await onWire(broker, (wire) => wire.createTopic("healthy").then(() => wire.createTopic("sick", {}, sick)));
    await untilEachWritten(broker, "healthy", 1);
    // The first record is then only on the volume, and the second one in memory.
    await broker.terminate();
    await broker.restart();
    await untilEachWritten(broker, "healthy", 1);
    await untilEachWritten(broker, "sick", sick);
    await pause(1000);
    const gaps = Promise.all([
      longestGap(broker, (wire) => wire.fetch("healthy", 1, { partitionMaxBytes: 100 })),
      longestGap(broker, (wire) => wire.fetch("healthy", 0)),
      longestGap(broker, (wire) => wire.produce("healthy", batchOf(["x"]))),
    ]);
    await begin(broker, faults);
    return await gaps;
  } finally {
    await broker.stop();
  }
}

export const volumeTroubleBenchmark = new Command("volume-trouble")
  .description("Waits of a healthy partition during trouble on the volume. Needs cc and the right to mount")
  .addOption(roundsFlag())
  .addOption(onlyFlag(Object.keys(troubles)))
  .action(async (flags) => {
    console.log("| Trouble | Recent records | Older records | Writes |\n|---|---|---|---|");
    for (const name of flags.only) {
      const trouble = troubles[name];
      const rounds: number[][] = [];
      while (rounds.length < flags.rounds) rounds.push(await measure(trouble));
      const [recent, older, writes] = [0, 1, 2].map((at) => `${median(rounds.map((gaps) => gaps[at])).toFixed(0)} ms`);
      console.log(`| ${name} | ${recent} | ${older} | ${trouble.refusesWrites ? "refused" : writes} |`);
    }
  });

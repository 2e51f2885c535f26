/** One cluster of `kaas test-broker`, with a method for each of its calls. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { shellWord } from "../base/advice.ts";
import { settleAll } from "../base/async/settle_all.ts";
import { systemClock } from "../base/clock.ts";
import { createLogger, type Logger } from "../base/observability/logger.ts";
import { Leaders } from "../network/client/leaders.ts";
import { Brokers } from "./brokers/brokers.ts";
import { OwnClient } from "./brokers/own_client.ts";
import { ClusterSettings, type ResolveSettings } from "./brokers/settings.ts";
import { SchemaRanges } from "./brokers/succession.ts";
import type { Params } from "./calls.ts";
import { Clearing } from "./clearing.ts";
import { Groups } from "./clients/groups.ts";
import { type Assignment, Progress } from "./clients/progress.ts";
import { Readers } from "./clients/readers.ts";
import { Survivors } from "./clients/survivors.ts";
import { FailureSearch } from "./faults/failure_search.ts";
import { Faults } from "./faults/faults.ts";
import type { Fault, Rules } from "./faults/rules.ts";
import type { Fixtures } from "./fixtures/fixtures.ts";
import type { RecordsOptions, ShownRecord } from "./records.ts";
import { Traffic } from "./traffic.ts";
import { waitFor } from "./waiting.ts";

const MAX_LOG_LENGTH = 1 << 20;

export interface TestClusterOptions {
  readonly resolveSettings: ResolveSettings;
  /** What the user types to run kaas. */
  readonly kaas: string | undefined;
  /** Gets each line of the log. */
  log(text: string): void;
}

export interface Addresses {
  readonly brokers: readonly string[];
  readonly bootstrap: string;
  readonly registryUrl: string;
  readonly dataFolder: string;
  readonly caFile: string;
}

export class TestCluster {
  readonly logger: Logger;
  readonly #stopped = new AbortController();
  readonly #settings: ClusterSettings;
  readonly #brokers: Brokers;
  readonly #client: OwnClient;
  readonly #groups = new Groups(() => this.#brokers);
  readonly #readers = new Readers();
  readonly #survivors = new Survivors(this.#groups, this.#readers);
  readonly #schemaRanges = new SchemaRanges();
  readonly #faults: Faults;
  readonly #rules: Rules;
  readonly #traffic: Traffic;
  readonly #progress: Progress;
  readonly #clearing: Clearing;
  #fixtures: Fixtures | null = null;
  #search: FailureSearch | null = null;
  #log = "";

  /** @throws {Error} */
  constructor(private readonly initial: Params<"start">, private readonly options: TestClusterOptions) {
    const write = (text: string) => {
      options.log(text);
      this.#log += text;
      if (this.#log.length > 2 * MAX_LOG_LENGTH) this.#log = this.logs();
    };
    const logger = this.logger = createLogger({ level: "info", format: "text", clock: systemClock, write });
    const groups = this.#groups;
    const readers = this.#readers;
    const faults = this.#faults = new Faults({
      logger,
      evict: (group, memberId) => this.#evictFor(group, memberId),
      observe: (request, hits) => this.#search?.observe(request, hits),
    });
    this.#rules = faults.rules;
    this.#settings = new ClusterSettings(initial, options.resolveSettings);
    this.#traffic = new Traffic({
      faults,
      groups,
      progress: () => this.#progress,
      readers,
      survivors: this.#survivors,
      schemaRanges: this.#schemaRanges,
    });
    const brokers = this.#brokers = new Brokers({
      count: initial.brokers,
      hooks: this.#traffic,
      logger,
      settingsOf: (nodeId, dataFolder) => this.#settings.of(nodeId, dataFolder),
    });
    this.#client = new OwnClient(brokers);
    this.#progress = new Progress({ brokers, groups, readers, leaders: () => this.#leaders() });
    this.#clearing = new Clearing({ brokers, groups, readers, progress: this.#progress });
  }

  get stopped(): AbortSignal {
    return this.#stopped.signal;
  }

  async start(): Promise<Addresses> {
    const { fixtures, topics } = this.initial;
    if (fixtures !== undefined) {
      this.#fixtures = await (await import("./fixtures/fixtures.ts")).Fixtures.read(fixtures, topics);
    }
    await this.#begin();
    const { nodeIds, registryUrl, dataFolder } = this.#brokers;
    const brokers = nodeIds.map((nodeId) => this.#brokers.get(nodeId).address);
    return { brokers, bootstrap: brokers.join(), registryUrl, dataFolder, caFile: this.#caFile };
  }

  stop(): Promise<void> {
    this.#stopped.abort(new Error("stopped"));
    return this.#endTest(() => this.#brokers.remove());
  }

  clear(): Promise<void> {
    return this.#endTest(() => this.#clear());
  }

  reset(): Promise<void> {
    return this.#endTest(async () => {
      await this.#survivors.note();
      this.#progress.beginTest();
      this.#readers.forgetFloors();
      await this.#brokers.replace(() => this.#begin());
    });
  }

  async keep(): Promise<{ dataFolder: string; command: string }> {
    this.#groups.cutOff();
    const dataFolder = await this.#brokers.copy();
    const { kaas = "kaas" } = this.options;
    return { dataFolder, command: `${kaas} broker --data ${shellWord(dataFolder)} --listen localhost:0` };
  }

  logs(): string {
    return this.#log.slice(-MAX_LOG_LENGTH);
  }

  createTopic(topic: Params<"createTopic">): Promise<void> {
    return this.#brokers.createTopic(topic);
  }

  async produce(params: Params<"produce">): Promise<void> {
    await (await import("./records.ts")).produce(this.#recordsOptions(), params);
  }

  async records(params: Params<"records">): Promise<ShownRecord[]> {
    return await (await import("./records.ts")).recordsOf(this.#recordsOptions(), params);
  }

  waitForAssignment(params: Params<"waitForAssignment">): Promise<Assignment[]> {
    return this.#progress.assignments(params);
  }

  waitUntilIdle({ timeoutMs }: Params<"waitUntilIdle">): Promise<void> {
    return waitFor("until all is idle", timeoutMs, () => this.#progress.busy());
  }

  addFault(fault: Fault): void {
    this.#brokers.require(fault.broker ?? 0);
    this.#rules.addFault(fault);
    this.#reachFetches(fault);
  }

  clearFaults(): void {
    this.#rules.end(({ holdId }) => holdId === undefined);
  }

  checkFaults(): void {
    const unfired = this.#rules.check();
    if (unfired !== null) throw unfired;
  }

  refuseWrites(params: Params<"refuseWrites">): void {
    this.addFault({ api: "Produce", ...params });
  }

  acceptWrites(): void {
    this.#rules.end(({ holdId, fault }) => holdId === undefined && fault.api === "Produce");
  }

  hold(selectors: Params<"hold">): number {
    this.#brokers.require(selectors.broker ?? 0);
    const { holdId } = this.#rules.addHold(selectors);
    this.#reachFetches(selectors);
    return holdId!;
  }

  waitForHold({ hold, timeoutMs }: Params<"waitForHold">): Promise<void> {
    const holds = this.#rules.holds(hold);
    const unfired = () => holds.filter(({ fired }) => fired === 0).map((one) => this.#rules.whyUnfired(one));
    return waitFor("for a request to hold", timeoutMs, unfired);
  }

  release({ hold }: Params<"release">): void {
    const holds = this.#rules.holds(hold);
    this.#rules.end((rule) => holds.includes(rule));
  }

  async evict({ group: groupId, member }: Params<"evict">): Promise<string> {
    await this.#groups.untilKnown();
    const group = this.#groups.list().find((one) => one.groupId === groupId);
    if (!group?.members.length) throw new Error(`group ${groupId} has no members`);
    const meant = group.members.filter(({ memberId, clientId }) => [undefined, memberId, clientId].includes(member));
    if (meant.length !== 1) {
      const all = group.members.map(({ memberId, clientId }) => `${memberId} (client ID ${clientId})`);
      throw new Error(`member must name one of the members of group ${groupId}: ${all.join(", ")}`);
    }
    this.#groups.troubled();
    await this.#groups.evict(group, meant);
    return meant[0].memberId;
  }

  async beginSearch(): Promise<void> {
    const search = new FailureSearch(this.#rules, this.#progress);
    await this.#endTest(() => this.#clear(() => this.#search = search));
  }

  async nextFailure(): Promise<Fault | null> {
    const search = this.#takeSearch();
    if (!search.endRun()) return null;
    let fault: Fault | undefined;
    this.#faults.end();
    // A running service reads the fixtures at once, so the failure must be in place before.
    await this.#clear(() => {
      this.#search = search;
      fault = search.beginRun();
    });
    return fault!;
  }

  endSearch({ language }: Params<"endSearch">): string {
    return this.#takeSearch().report(language);
  }

  dropConnections(): void {
    this.#groups.cutOff();
    this.#brokers.dropConnections();
  }

  leaderOf(partition: Params<"leaderOf">): Promise<number> {
    return this.#brokers.leaderOf(partition);
  }

  movePartition(params: Params<"movePartition">): Promise<number> {
    return this.#brokers.movePartition(params);
  }

  stopBroker({ broker }: Params<"stopBroker">): Promise<void> {
    this.#groups.cutOff();
    return this.#brokers.takeDown([broker], "stop");
  }

  crashBroker({ broker }: Params<"crashBroker">): Promise<void> {
    this.#groups.cutOff();
    return this.#brokers.takeDown([broker], "crash");
  }

  async startBroker({ broker }: Params<"startBroker">): Promise<void> {
    this.#brokers.require(broker);
    if (this.#brokers.running.has(broker)) throw new Error(`broker ${broker} is running`);
    this.#groups.cutOff();
    await this.#brokers.start([broker]);
  }

  async advanceClock({ ms }: Params<"advanceClock">): Promise<void> {
    await this.#groups.evictGone(ms);
    await this.#brokers.advanceClock(ms);
  }

  get #caFile(): string {
    return this.#settings.caCertificate && join(this.#brokers.dataFolder, "ca.crt");
  }

  #leaders(): Leaders {
    return new Leaders(this.#client, systemClock);
  }

  #recordsOptions(): RecordsOptions {
    const hasSchemas = () => this.#schemaRanges.isUsed || !!this.#fixtures?.hasSchemas;
    return {
      brokers: this.#brokers,
      leaders: this.#leaders(),
      registry: () => hasSchemas() ? this.#client.registry : null,
    };
  }

  /** Ends the rules, does what comes after a test, and then fails if a rule has never fired. */
  async #endTest(work: () => Promise<void>): Promise<void> {
    const unfired = this.#rules.check();
    this.#search = null;
    this.#faults.end();
    this.#groups.endTest();
    await work();
    if (unfired !== null) throw unfired;
  }

  /** Brings an empty folder to the state in which each test starts. */
  #begin(): Promise<void> {
    return this.#traffic.holdingClients(async () => {
      await this.#brokers.begin();
      const { acls, caCertificate } = this.#settings;
      if (caCertificate !== "") writeFileSync(this.#caFile, caCertificate);
      if (acls.length > 0) await this.#brokers.setAcls(acls);
      await this.#loadFixtures();
      await this.#schemaRanges.skip(this.#client.registry);
    });
  }

  async #clear(beforeFixtures?: () => void): Promise<void> {
    await this.#clearing.run();
    beforeFixtures?.();
    await this.#loadFixtures();
  }

  async #loadFixtures(): Promise<void> {
    const { topics } = this.#fixtures ?? this.initial;
    const missing = topics.filter(({ name }) => this.#brokers.partitionsOf(name).length === 0);
    await settleAll(missing.map((topic) => this.createTopic(topic)));
    await this.#fixtures?.load(this.#leaders(), this.#client.registry);
  }

  /** A fetch that is already waiting would pass a new rule by, and deliver the next record. */
  #reachFetches({ api = "Fetch" }: Params<"hold">): void {
    if (api === "Fetch") this.#readers.hurry();
  }

  async #evictFor(groupId: string, sender: string | undefined): Promise<void> {
    const group = this.#groups.list().find((one) => one.groupId === groupId);
    const own = group?.members.filter(({ memberId }) => memberId === sender) ?? [];
    if (group) await this.#groups.evict(group, own.length > 0 ? own : group.members);
  }

  #takeSearch(): FailureSearch {
    const search = this.#search;
    if (search === null) throw new Error("no search has begun, or clear or reset has ended it");
    this.#search = null;
    return search;
  }
}

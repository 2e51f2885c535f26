/**
 * Makes each confirmed change once, whichever brokers are asked for it.
 *
 * 1. Under the change lock, look for the confirmation's file in `__cluster/confirmations/`. If there is none, check the
 *    conditions against the topics on the volume, and write the file, which names this broker.
 * 2. Make the change. If it takes long, it checks the conditions again where it commits.
 * 3. Add the outcome to the file.
 *
 * A broker that finds the file waits for that outcome. After a crash in step 2 there is none, and nobody makes the change
 * again, since it may have been made. On a full volume, where a purge is needed most, a change goes without its file.
 */

import { createHash } from "node:crypto";
import * as z from "zod";
import { expiryMs, finishesWithin, sleep } from "../../base/clock.ts";
import { ErrorCode, KafkaError, refuse } from "../../base/errors.ts";
import { isInternalTopic } from "../../cluster/topics/topic_name.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { Condition } from "../../operations/declaration.ts";
import { identityChange, noLongerAsShown, valueChange } from "../../operations/differences.ts";
import { ignoreDiskError, ignoreNoSpace } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { clusterPath } from "../../volume/layout.ts";
import type { Platform } from "../../volume/platform.ts";
import type { ChangeFence } from "../../volume/state/change_lock.ts";
import { type Cluster, hasSession } from "../partitions/leadership/cluster_view.ts";
import { type Outcome, outcomeOfFailure } from "./jobs.ts";

const KEPT_MS = 864e5;
const KEPT_PER_OWNER = 256;
const POLL_MS = 200;
/** The time of the claim, a hash of its owner, and one of its ID. */
const FILE_NAME = /^(\d+)-(\w+)-(\w+)\.json$/;

const claimSchema = z.object({
  nodeId: z.int(),
  brokerEpoch: z.int(),
  outcome: z.union([z.object({ result: z.string() }), z.object({ errorCode: z.int(), message: z.string() })])
    .nullable(),
});
type Claim = z.infer<typeof claimSchema>;

export interface ConfirmationsOptions extends Pick<Platform, "disk" | "clock"> {
  readonly config: BrokerConfig;
  readonly nodeId: number;
  readonly dataFolder: string;
  readonly session: { readonly brokerEpoch: number };
  readonly cluster: Pick<Cluster, "registered">;
  readonly topics: Topics;
}

export class Confirmations {
  readonly #folder: string;
  /** The changes that this broker is making, by the paths of their files. */
  readonly #running = new Map<string, Promise<unknown>>();

  constructor(private readonly options: ConfirmationsOptions) {
    this.#folder = clusterPath(options.dataFolder, "confirmations");
  }

  /** Resolves to the first outcome of a user's confirmation. @throws {KafkaError} if a condition fails @throws {DiskError} */
  async once(
    owner: string,
    id: string,
    conditions: readonly Condition[],
    change: () => Promise<Outcome>,
  ): Promise<Outcome> {
    const { disk, nodeId, session, topics } = this.options;
    const claim = { nodeId, brokerEpoch: session.brokerEpoch, outcome: null };
    const names = conditions.map(({ name }) => name);
    const { file, isNew } = await topics.whileUnchanged(
      names,
      id,
      (fence) => this.#claim(fence, owner, id, conditions, claim),
    )
      .catch((error) => {
        ignoreNoSpace(error);
        this.require(conditions);
        return { file: null, isNew: true };
      });
    if (!isNew) return await this.#outcomeIn(file!);
    const running = change().catch(outcomeOfFailure).then(async (outcome) => {
      await file?.write(unfenced(disk), { ...claim, outcome }).catch(ignoreDiskError);
      return outcome;
    });
    this.#running.set(file?.path ?? id, running);
    return await running.finally(() => this.#running.delete(file?.path ?? id));
  }

  /** Checks conditions against what this broker knows, which is current under the change lock. @throws {KafkaError} */
  require(conditions: readonly Condition[]): void {
    const changes = conditions.flatMap(({ name, topicId, partitionCount }) => {
      // An internal topic is never replaced, and is not in the registry.
      if (isInternalTopic(name)) return [];
      const topic = this.options.topics.get(name);
      if (topicId !== (topic?.topicId ?? null)) return identityChange(`topic ${name}`, topicId, topic?.topicId ?? null);
      return partitionCount === undefined || partitionCount === topic?.partitionCount
        ? []
        : valueChange(`the number of partitions of ${name}`, partitionCount, topic?.partitionCount);
    });
    if (changes.length > 0) throw new KafkaError(ErrorCode.INVALID_REQUEST, noLongerAsShown(changes));
  }

  /** Gives the running changes some time to record their outcomes, which their clients then get from another broker. */
  async stop(): Promise<void> {
    const { clock, config } = this.options;
    await finishesWithin(clock, config.get("broker.session.timeout.ms"), Promise.all(this.#running.values()));
  }

  async #claim(fence: ChangeFence, owner: string, id: string, conditions: readonly Condition[], claim: Claim) {
    const { disk, clock } = this.options;
    const [ownerHash, idHash] = [owner, id].map((text) => createHash("sha256").update(text).digest("hex").slice(0, 32));
    const fileOf = (name: string) => new JsonFile(disk, `${this.#folder}/${name}`, claimSchema.parse);
    await makeDurableFolder(disk, this.#folder);
    await disk.refresh(this.#folder);
    const all = (await disk.list(this.#folder)).map(({ name }) => FILE_NAME.exec(name)).filter((one) => one !== null);
    const own = all.filter((one) => one[2] === ownerHash).sort();
    const first = own.find((one) => one[3] === idHash);
    if (first !== undefined) return { file: fileOf(first[0]), isNew: false };
    this.require(conditions);
    const expired = all.filter(([, ms]) => Number(ms) < expiryMs(clock) - KEPT_MS);
    for (const [name] of new Set([...expired, ...own.slice(0, -KEPT_PER_OWNER)])) {
      await disk.remove(`${this.#folder}/${name}`).catch(ignoreDiskError);
    }
    const file = fileOf(`${clock.wallMs()}-${ownerHash}-${idHash}.json`);
    await file.write(fence, claim);
    return { file, isNew: true };
  }

  async #outcomeIn(file: JsonFile<Claim>): Promise<Outcome> {
    const { disk, clock } = this.options;
    // A broker may write its outcome and stop between two looks, so the file is read once more after it has gone.
    for (let isAbandoned = false;; await sleep(clock, POLL_MS)) {
      await disk.refresh(this.#folder);
      const { value: claim } = await file.read();
      if (claim?.outcome) return claim.outcome as Outcome;
      if (isAbandoned) return refuse(ErrorCode.REQUEST_TIMED_OUT, "the broker that had begun the change has stopped");
      isAbandoned = claim === undefined || !this.#isRunning(file.path, claim);
    }
  }

  #isRunning(path: string, claim: Claim): boolean {
    return claim.nodeId === this.options.nodeId ? this.#running.has(path) : hasSession(this.options.cluster, claim);
  }
}

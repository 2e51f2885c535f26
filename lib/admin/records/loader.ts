/** Prepares input for a topic so that a copy stays the same record: with its schema, and in the partition of its key. */

import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import type { Leaders } from "../../network/client/leaders.ts";
import type { Partitioner } from "../../network/client/partitioner.ts";
import { RegistryClient } from "../schemas/client.ts";
import type { InputRecord } from "./json_lines.ts";
import { type EncodingOptions, RecordEncoder } from "./line_schemas.ts";
import { Placement } from "./placement.ts";

export interface LoadOptions extends EncodingOptions {
  /** Places all keys, also those of lines that return to their topic. */
  readonly partitioner?: Partitioner | undefined;
  /** Whether the lines of other topics keep their partitions too. */
  readonly keepPartitions?: boolean | undefined;
}

/** Prepares records for one topic. They pass {@link encode} and then {@link place}, and neither writes anything. */
export class RecordLoader {
  readonly #placement: Placement;

  private constructor(
    private readonly leaders: Leaders,
    private readonly topic: string,
    private readonly options: LoadOptions,
    private readonly encoder: RecordEncoder,
  ) {
    const advice =
      `Export the key's records with "kaas consume ${topic} --json --filter", set their "value" to null, ` +
      "and load those lines, which keep their partitions. If you know where the keys are, give --partitioner or --partition";
    this.#placement = new Placement(leaders, topic, advice, options.partitioner);
  }

  /** @throws {RegistryError} */
  static async open(client: ClusterClient, leaders: Leaders, topic: string, options: LoadOptions) {
    const encoder = await RecordEncoder.open(RegistryClient.of(client), topic, options);
    return new RecordLoader(leaders, topic, options, encoder);
  }

  /** See {@link RecordEncoder.encode}. @throws {SyntaxError} */
  encode(record: InputRecord): Promise<void> | void {
    if (this.options.keepPartitions && record.formerPartition === undefined) {
      throw new SyntaxError('there is no "partition" to keep');
    }
    return this.encoder.encode(record);
  }

  /** Sets the partitions. The topic must exist. @throws {CommandFailure} @throws {KafkaError} */
  async place(records: readonly InputRecord[]): Promise<void> {
    const { topic, options: { partitioner, keepPartitions } } = this;
    const count = await this.leaders.partitionCount(topic);
    // With one partition, all keys are where they belong.
    const keepsOwn = partitioner === undefined && count > 1;
    const returning = keepsOwn && !keepPartitions
      ? records.filter((one) =>
        one.formerTopic === topic && one.partition === undefined && one.formerPartition !== undefined
      )
      : [];
    for (const record of records) {
      if (keepPartitions || (keepsOwn && record.formerTopic === topic)) record.partition ??= record.formerPartition;
      if (record.partition === undefined || record.partition < count) continue;
      const remedy = record.partition === record.formerPartition
        ? `; give it as many as the source has, or place all keys anew with --partitioner`
        : "";
      throw new CommandFailure(
        `topic ${topic} has no partition ${record.partition}, only ${counted(count, "partition")}${remedy}`,
      );
    }
    const astray = await this.#placement.firstAstray(returning);
    if (astray !== undefined) {
      throw new CommandFailure(
        `a line names partition ${astray.partition}, but the producers of ${topic} send its key to another. If you have ` +
          "edited keys, place them anew with --partitioner; to keep the partitions, give --keep-partitions",
      );
    }
    await this.#placement.place(records);
  }
}

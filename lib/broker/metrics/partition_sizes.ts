/** The sizes of a broker's partitions, for callers that ask often. Unlike DescribeLogDirs, it lists a folder only once. */

import type { Clock } from "../../base/clock.ts";
import type { Partitions } from "../partitions/partitions.ts";
import type { LogProbe } from "./log_probe.ts";
import { OnDemandMeasurement } from "./on_demand_measurement.ts";

const MEASURE_INTERVAL_MS = 2000;

export class PartitionSizes {
  readonly #measure: OnDemandMeasurement<void>;

  constructor(clock: Clock, private readonly partitions: Partitions, private readonly probe: LogProbe) {
    this.#measure = new OnDemandMeasurement(clock, () => MEASURE_INTERVAL_MS, async (signal) => {
      const unknown = [...partitions.all()].filter((one) => probe.extentOf(one) === undefined);
      for (const partition of unknown) if (!signal.aborted) await probe.measure(partition);
    });
  }

  /** Never waits. A size is -1 until it has been measured. */
  read(): { topic: string; partition: number; bytes: number; offsets: number }[] {
    this.#measure.read();
    return Array.from(this.partitions.all(), (one) => {
      const extent = this.probe.extentOf(one);
      const offsets = extent ? extent.highWatermark - extent.logStartOffset : -1;
      return { topic: one.topic, partition: one.index, bytes: extent?.sizeBytes ?? -1, offsets };
    });
  }

  stop(): void {
    this.#measure.stop();
  }
}

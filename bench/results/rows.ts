/** What the sections of `bench/results.md` share. */

import { type Brokers, type ClusterMember, withBrokers } from "../support/brokers.ts";
import { output, type Tools } from "../support/tools.ts";
import type { WarmUp } from "../support/warm_up.ts";
import { DEFAULTS, type Figure, FSYNC, KAAS, type Section } from "./figures.ts";

/** With `isSmall`, a section only shows that it runs. */
export type Measure = (bench: { tools: Tools; brokers: Brokers; isSmall: boolean }) => Promise<Section>;

type Row = Pick<Figure, "name" | "unit" | "partitions">;

/** Collects figures, and prints each as it arrives. Figures of the same name stay together. */
export class Rows {
  readonly #figures: Figure[] = [];

  get all(): Figure[] {
    return [...Map.groupBy(this.#figures, ({ name }) => name).values()].flat();
  }

  add(column: string, row: Row, value: number): void {
    (this.#figureOf(row).rounds[column] ??= []).push(Number(value.toPrecision(5)));
    console.error(`${column}: ${row.name}: ${value} ${row.unit}`);
  }

  addWarmUp(column: string, row: Row, warmUp: WarmUp): void {
    const warmUps = this.#figureOf(row).warmUps ??= {};
    warmUps[column] = warmUp;
  }

  #figureOf(row: Row): Figure {
    let figure = this.#figures.find(({ name, partitions }) => name === row.name && partitions === row.partitions);
    if (figure === undefined) this.#figures.push(figure = { ...row, rounds: {} });
    return figure;
  }
}

/** Returns a section that runs `measure` three times, each time with new brokers, and has the figures of all runs. */
export function inThreeRounds(measure: Measure): Measure {
  return async ({ tools, isSmall }) => {
    const once = () => withBrokers(tools, (brokers) => measure({ tools, brokers, isSmall }));
    const [first, ...others] = await Array.fromAsync({ length: isSmall ? 1 : 3 }, once);
    for (const [at, { rounds }] of first.figures.entries()) {
      for (const column in rounds) rounds[column].push(...others.flatMap(({ figures }) => figures[at].rounds[column]));
    }
    return first;
  };
}

const CLUSTERS = {
  [KAAS]: (brokers: Brokers) => brokers.kaasCluster("kaas", 1),
  [FSYNC]: (brokers: Brokers) => brokers.kafkaCluster("kafka", 1, "fsync"),
  [DEFAULTS]: (brokers: Brokers) => brokers.kafkaCluster("kafka", 1, "default"),
};

/** Runs `measure` against each cluster, which has the machine to itself. */
export async function eachCluster(
  tools: Tools,
  columns: readonly (keyof typeof CLUSTERS)[],
  measure: (column: string, members: readonly ClusterMember[]) => Promise<void>,
): Promise<void> {
  for (const column of columns) {
    await output("sync", []);
    await withBrokers(tools, async (brokers) => {
      const members = await CLUSTERS[column](brokers);
      // A clean stop of thousands of partitions would take longer than the measurement.
      await measure(column, members).finally(() => members.forEach((one) => one.kill()));
    });
  }
}

/** The content of `figures.json`: its shape, and the names by which generated pages find a figure. */

import type { WarmUp } from "../support/warm_up.ts";

/** The names of the compared brokers. */
export const KAAS = "kaas";
export const WITHOUT_SYNCS = "kaas without syncs";
export const FSYNC = "Kafka with fsync";
export const DEFAULTS = "Kafka's defaults";
export const THREE_REPLICAS = "Kafka with three replicas";

export interface Figure {
  readonly name: string;
  /** More is better if the unit ends with `/s`, and otherwise less. */
  readonly unit: string;
  /** Set where the number of partitions is the subject. */
  readonly partitions?: number;
  /** The result of each round, by broker or another heading of a column. */
  readonly rounds: Record<string, number[]>;
  /** By column: the rounds that came before. Only the first figure of a load has them. */
  warmUps?: Record<string, WarmUp>;
}

export interface Section {
  readonly title: string;
  /** What was measured, and how. Markdown. */
  readonly note: string;
  readonly figures: readonly Figure[];
}

/** By section name. `measured` says when and where. */
export type Results = Record<string, Section & { readonly measured: string }>;

/** The ways in which a broker goes away. */
export const FAULTS = [
  { name: "Stop", signal: "SIGTERM" },
  { name: "Crash", signal: "SIGKILL" },
  { name: "Dead machine", signal: "SIGSTOP" },
] as const;
export type Fault = typeof FAULTS[number];

export const longestWaitIn = ({ name }: Fault) => `${name}: longest wait`;

/** The kinds of flag that benchmarks share. */

import { InvalidArgumentError, Option } from "@commander-js/extra-typings";

/** Returns a flag that takes a positive number. */
export function numberFlag<Usage extends string>(usage: Usage, description: string, fallback: number) {
  return new Option(usage, description).argParser(positive).default(fallback);
}

export function roundsFlag(fallback = 3) {
  return numberFlag("--rounds <n>", "rounds that count", fallback);
}

/** Returns a flag that selects some of `names`, and refuses a pattern that matches none. */
export function onlyFlag(names: readonly string[]) {
  const select = (pattern: string) => {
    const selected = names.filter((name) => new RegExp(pattern).test(name));
    if (selected.length === 0) throw new InvalidArgumentError(`It matches none of: ${names.join("; ")}`);
    return selected;
  };
  return new Option("--only <regex>", `measure only what matches, of: ${names.join("; ")}`)
    .argParser(select)
    .default([...names], "all");
}

export function baselineFlag() {
  return new Option("--baseline <file>", "another kaas executable to compare with");
}

export function withoutKafkaFlag() {
  return new Option("--without-kafka", "leave Apache Kafka out");
}

function positive(text: string): number {
  const value = Number(text);
  if (!(value > 0)) throw new InvalidArgumentError("It must be a positive number.");
  return value;
}

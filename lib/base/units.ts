/** Durations and sizes as people write them. Kafka's protocol takes plain numbers, so commands convert these first. */

const UNITS_MS: readonly [RegExp, number][] = [
  [/^ms$/, 1],
  [/^(s|secs?|seconds?)$/, 1000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 604_800_000],
];

/** Parses `500ms`, `1h30m` or `2 days` into whole ms; NaN otherwise. `1M` is refused, since it may mean a month. */
export function parseDurationMs(text: string): number {
  if (!/^(\d+(\.\d+)? ?[a-z]+ ?)+$/.test(text)) return NaN;
  return Math.round(
    text.matchAll(/([\d.]+) ?([a-z]+)/g).reduce(
      (ms, [, count, unit]) => ms + Number(count) * (UNITS_MS.find(([name]) => name.test(unit))?.[1] ?? NaN),
      0,
    ),
  );
}

/** Parses a size into bytes; NaN otherwise. As in GNU's tools, `MB` is 1000², and `M` and `MiB` are 1024². */
export function parseBytes(text: string): number {
  const [, count, prefix = " ", suffix] = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i?b?)|b)?$/.exec(text.toLowerCase()) ?? [];
  return Math.round(Number(count) * (suffix === "b" ? 1000 : 1024) ** " kmgt".indexOf(prefix));
}

const SUFFIXES_MS = new Map([["ms", 1], ["seconds", 1000], ["minutes", 60_000], ["hours", 3_600_000]]);

/** Converts a value with a unit to the unit in the setting's name. Returns any other value as it is. */
export function withoutUnit(setting: string, value: string): string {
  const unitMs = SUFFIXES_MS.get(setting.split(".").at(-1)!);
  const number = unitMs ? parseDurationMs(value) / unitMs : /byte|buffer\.size/.test(setting) ? parseBytes(value) : NaN;
  return /[a-z]$/i.test(value) && Number.isSafeInteger(number) ? String(number) : value;
}

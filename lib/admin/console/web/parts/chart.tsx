/** Charts of values over time. The history is what this browser tab has seen, and what the broker remembers. */

import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { byteRate, bytes, localTime, timeOfDay } from "../words.ts";

const MAX_POINTS = 900;
/** A longer pause between samples is drawn as a gap. */
const GAP_S = 45;
/** Legible on both themes. */
const palette = ["#d9930d", "#3b8fd9", "#2ea583", "#9a72dd", "#d66ba8", "#7e9c33", "#35adc2", "#a98263"];
/** Round steps for bytes. */
const binarySteps = Array.from({ length: 60 }, (_, power) => 2 ** power);

/** A time in seconds, and the values then. */
type Row = [number, ...(number | null)[]];

const histories = new Map<string, Row[]>();

export function colorOf(index: number): string {
  return palette[index % palette.length];
}

function record(key: string, values: (number | null)[], earlier: Row[] = []): uPlot.AlignedData {
  const seen: Row[] = [...histories.get(key)?.slice(-MAX_POINTS) ?? [], [Date.now() / 1000, ...values]];
  histories.set(key, seen);
  const missed = earlier.filter(([s]) => s < seen.at(-1)![0] && seen.every(([own]) => Math.abs(own - s) > 5));
  const rows = [...missed, ...seen].sort(([a], [b]) => a - b).flatMap((row, at, all) =>
    at > 0 && row[0] - all[at - 1][0] > GAP_S ? [[row[0] - 1, ...values.map(() => null)], row] : [row]
  );
  return rows[0].map((_, column) => rows.map((row) => row[column])) as uPlot.AlignedData;
}

/** Adds `values` to the chart whenever `sample` is a new object. `subject` tells charts of one title apart. */
export function Chart({ title, subject, sample, values, earlier, format }: {
  title: string;
  subject?: string;
  sample: unknown;
  values: Record<string, number | null>;
  earlier?: Row[];
  format(value: number | null): string;
}) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const labels = Object.keys(values);
  const key = JSON.stringify([title, subject, labels]);
  useEffect(() => {
    const element = box.current!;
    const size = () => ({ width: element.clientWidth, height: 150 });
    const axis = {
      stroke: () => getComputedStyle(element).color,
      ticks: { show: false },
      font: "11px Inter, system-ui",
    };
    const chart = plot.current = new uPlot(
      {
        ...size(),
        cursor: { y: false, drag: { x: false } },
        scales: {
          x: { range: ({ data: [times] }) => [Math.min(times[0], times.at(-1)! - 10), times.at(-1)!] },
          y: { range: (_, __, max) => [0, Math.max(4, max * 1.15)] },
        },
        axes: [
          {
            ...axis,
            size: 24,
            space: 90,
            grid: { show: false },
            values: (_, all) => all.map((s) => localTime(s * 1000).slice(11, 19)),
          },
          {
            ...axis,
            ...(format === bytes || format === byteRate) && { incrs: binarySteps },
            space: 24,
            size: 72,
            grid: { stroke: "#8883", width: 1 },
            values: (_, all) => all.map(format),
          },
        ],
        series: [
          { label: "Time", value: (_, s) => s === null ? "now" : timeOfDay(s * 1000) },
          ...labels.map((label, index): uPlot.Series => ({
            label,
            stroke: colorOf(index),
            fill: `${colorOf(index)}18`,
            width: 2,
            // A dot marks the present value, which has no line yet when the page opens.
            points: { show: true, size: 6, fill: colorOf(index), filter: ({ data }) => [data[0].length - 1] },
            value: ({ data }, value, series, at) => format(at === null ? data[series]?.at(-1) ?? null : value),
          })),
        ],
      },
      record(key, Object.values(values)),
      element,
    );
    const resizes = new ResizeObserver(() => chart.setSize(size()));
    resizes.observe(element);
    return () => {
      resizes.disconnect();
      chart.destroy();
    };
  }, [key]);
  useEffect(() => plot.current!.setData(record(key, Object.values(values), earlier)), [key, sample, earlier?.length]);
  return (
    <figure class="card">
      <figcaption>{title}</figcaption>
      <div ref={box} class="muted" />
    </figure>
  );
}

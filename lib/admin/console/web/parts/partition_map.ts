/**
 * Draws each partition as a square inside its leader's box, and animates the move when the leader changes. One canvas
 * lies over all boxes, which are the elements with `data-leader`. An element per partition would be too slow.
 */

import type { Cluster, TopicPartition } from "../../api.ts";
import { colorOf } from "./chart.tsx";

const FLIGHT_MS = 900;
const MAX_PITCH = 26;

interface Point {
  x: number;
  y: number;
}

interface Square extends TopicPartition, Point {
  leader: number;
  color: string;
  from: Point;
  sinceMs: number;
  hasMoved: boolean;
}

export class PartitionMap {
  #squares = new Map<string, Square>();
  /** The distance between neighbours, in CSS pixels. */
  #pitch = MAX_PITCH;
  #frame = 0;
  #highlighted: string | null = null;

  constructor(private readonly canvas: HTMLCanvasElement) {}

  /** Places the partitions in the boxes as they are laid out now. */
  show(topics: Cluster["topics"]): void {
    const origin = this.canvas.getBoundingClientRect();
    const elements = this.canvas.parentElement!.querySelectorAll<HTMLElement>("[data-leader]");
    const boxes = new Map(Array.from(elements, (one) => [Number(one.dataset.leader), one.getBoundingClientRect()]));
    const led = Map.groupBy(
      topics.flatMap(({ name, leaders }, index) =>
        leaders.map((leader, partition) => ({ topic: name, partition, leader, color: colorOf(index) }))
      ),
      ({ leader }) => leader,
    );
    const fits = (pitch: number) =>
      [...boxes].every(([leader, { width, height }]) =>
        Math.floor(width / pitch) * Math.floor(height / pitch) >= (led.get(leader)?.length ?? 0)
      );
    for (this.#pitch = MAX_PITCH; this.#pitch > 1 && !fits(this.#pitch);) this.#pitch--;
    const isStill = matchMedia("(prefers-reduced-motion: reduce)").matches;
    const before = this.#squares;
    const nowMs = performance.now();
    this.#squares = new Map();
    for (const [leader, box] of boxes) {
      const columns = Math.floor(box.width / this.#pitch);
      led.get(leader)?.forEach((one, index) => {
        const x = Math.round(box.left - origin.left) + index % columns * this.#pitch;
        const y = Math.round(box.top - origin.top) + Math.floor(index / columns) * this.#pitch;
        const key = `${one.topic}/${one.partition}`;
        const last = isStill ? undefined : before.get(key);
        const flight = last === undefined
          ? { from: { x, y }, sinceMs: -Infinity, hasMoved: false }
          : last.x === x && last.y === y
          ? last
          : { from: positionOf(last, nowMs), sinceMs: nowMs, hasMoved: last.leader !== leader };
        this.#squares.set(key, { ...flight, ...one, x, y });
      });
    }
    this.canvas.width = origin.width * devicePixelRatio;
    this.canvas.height = origin.height * devicePixelRatio;
    this.#draw();
  }

  /** Dims all other topics. */
  highlight(topic: string | null): void {
    this.#highlighted = topic;
    this.#draw();
  }

  /** Returns the partition under the pointer. */
  at({ clientX, clientY }: MouseEvent): (TopicPartition & Point) | undefined {
    const { left, top } = this.canvas.getBoundingClientRect();
    const isWithin = (distance: number) => distance >= 0 && distance < this.#pitch;
    return [...this.#squares.values()].find(({ x, y }) => isWithin(clientX - left - x) && isWithin(clientY - top - y));
  }

  #draw(): void {
    cancelAnimationFrame(this.#frame);
    const context = this.canvas.getContext("2d")!;
    context.reset();
    context.scale(devicePixelRatio, devicePixelRatio);
    const size = this.#pitch - (this.#pitch > 12 ? 3 : this.#pitch > 2 ? 1 : 0);
    const nowMs = performance.now();
    let isMoving = false;
    for (const square of this.#squares.values()) {
      const { x, y } = positionOf(square, nowMs);
      isMoving ||= nowMs - square.sinceMs < FLIGHT_MS;
      context.globalAlpha = (this.#highlighted ?? square.topic) === square.topic ? 1 : 0.2;
      context.fillStyle = square.color;
      if (size < 8) context.fillRect(x, y, size, size);
      else {
        context.beginPath();
        context.roundRect(x, y, size, size, size / 5);
        context.fill();
      }
    }
    if (isMoving) this.#frame = requestAnimationFrame(() => this.#draw());
  }
}

function positionOf({ x, y, from, sinceMs, hasMoved }: Square, nowMs: number): Point {
  const angle = Math.PI * Math.min(1, (nowMs - sinceMs) / FLIGHT_MS);
  const left = (1 + Math.cos(angle)) / 2;
  return { x: x + (from.x - x) * left, y: y + (from.y - y) * left + (hasMoved ? 48 * Math.sin(angle) : 0) };
}

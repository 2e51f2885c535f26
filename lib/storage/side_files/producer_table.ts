/**
 * A partition's producers, as rows in one typed array. With an object for each producer and each batch, they would be
 * a quarter of what the garbage collector has to mark in a broker with thousands of partitions.
 */

/** Batches kept per producer to detect duplicates. Clients have at most this many in flight. */
export const WINDOW_BATCHES = 5;

/** One remembered batch; sequences and offsets are inclusive. */
export interface WindowBatch {
  readonly firstSequence: number;
  readonly lastSequence: number;
  readonly baseOffset: number;
}

export interface ProducerEntry {
  readonly producerId: number;
  producerEpoch: number;
  /** Epoch of the transaction coordinator that wrote the last marker; −1 when there was none. */
  coordinatorEpoch: number;
  /** Wall-clock ms of the last append. Expiration is measured from it, so it moves when the clock is set. */
  lastTimestampMs: number;
  /** Offset where the open transaction began; −1 when none is open. */
  transactionFirstOffset: number;
  /** The producer's latest batches, to detect duplicates. Oldest first, at most {@link WINDOW_BATCHES}. */
  window: readonly WindowBatch[];
}

/** A row has five fields, and then the window, newest batch first. −1 fills the unused part of the window. */
const WINDOW = 5;
const BATCH_FIELDS = 3;
const ROW_FIELDS = WINDOW + WINDOW_BATCHES * BATCH_FIELDS;
/** A table of up to so many rows is searched without an index. */
const SMALL_ROWS = 16;

/** A view of one row, valid until a producer is added or deleted. */
export class ProducerRow implements ProducerEntry {
  constructor(private readonly fields: Float64Array, private readonly start: number) {}

  get producerId(): number {
    return this.fields[this.start];
  }
  get producerEpoch(): number {
    return this.fields[this.start + 1];
  }
  set producerEpoch(epoch: number) {
    this.fields[this.start + 1] = epoch;
  }
  get coordinatorEpoch(): number {
    return this.fields[this.start + 2];
  }
  set coordinatorEpoch(epoch: number) {
    this.fields[this.start + 2] = epoch;
  }
  get lastTimestampMs(): number {
    return this.fields[this.start + 3];
  }
  set lastTimestampMs(timestampMs: number) {
    this.fields[this.start + 3] = timestampMs;
  }
  get transactionFirstOffset(): number {
    return this.fields[this.start + 4];
  }
  set transactionFirstOffset(offset: number) {
    this.fields[this.start + 4] = offset;
  }

  get window(): readonly WindowBatch[] {
    const { fields, start } = this;
    const window: WindowBatch[] = [];
    for (let at = start + ROW_FIELDS - BATCH_FIELDS; at >= start + WINDOW; at -= BATCH_FIELDS) {
      const baseOffset = fields[at + 2];
      if (baseOffset !== -1) window.push({ firstSequence: fields[at], lastSequence: fields[at + 1], baseOffset });
    }
    return window;
  }
  set window(batches: readonly WindowBatch[]) {
    this.fields.fill(-1, this.start + WINDOW, this.start + ROW_FIELDS);
    for (const batch of batches) this.remember(batch.firstSequence, batch.lastSequence, batch.baseOffset);
  }

  /** The last sequence of the newest batch; null if the window is empty. */
  get lastSequence(): number | null {
    const newest = this.start + WINDOW;
    return this.fields[newest + 2] === -1 ? null : this.fields[newest + 1];
  }

  /** Adds a batch to the window. A full window loses its oldest. */
  remember(firstSequence: number, lastSequence: number, baseOffset: number): void {
    const { fields, start } = this;
    const newest = start + WINDOW;
    for (let at = start + ROW_FIELDS - 1; at >= newest + BATCH_FIELDS; at--) fields[at] = fields[at - BATCH_FIELDS];
    fields[newest] = firstSequence;
    fields[newest + 1] = lastSequence;
    fields[newest + 2] = baseOffset;
  }

  /** Returns the row as plain data. */
  copy(): ProducerEntry {
    const { producerId, producerEpoch, coordinatorEpoch, lastTimestampMs, transactionFirstOffset, window } = this;
    return { producerId, producerEpoch, coordinatorEpoch, lastTimestampMs, transactionFirstOffset, window };
  }
}

const NO_ROWS = new Float64Array(0);

export class ProducerTable {
  #fields = NO_ROWS;
  /** Where the rows end. */
  #end = 0;
  /** Where the row of each producer ID starts; null if the table has always been small. */
  #index: Map<number, number> | null = null;

  get size(): number {
    return this.#end / ROW_FIELDS;
  }

  get(producerId: number): ProducerRow | undefined {
    const start = this.#startOf(producerId);
    return start === undefined ? undefined : new ProducerRow(this.#fields, start);
  }

  *rows(): Generator<ProducerRow> {
    for (let start = 0; start < this.#end; start += ROW_FIELDS) yield new ProducerRow(this.#fields, start);
  }

  /** Adds a producer that the table does not have. Its other fields are −1, and its window is empty. */
  add(producerId: number, producerEpoch: number): ProducerRow {
    const start = this.#end;
    if (start === this.#fields.length) this.#resize(2 * start || ROW_FIELDS);
    if (this.size === SMALL_ROWS) {
      this.#index ??= new Map(this.rows().map(({ producerId }, at) => [producerId, at * ROW_FIELDS]));
    }
    this.#end += ROW_FIELDS;
    this.#fields.fill(-1, start, this.#end).set([producerId, producerEpoch], start);
    this.#index?.set(producerId, start);
    return new ProducerRow(this.#fields, start);
  }

  /** Deletes a producer that the table has. The last row takes its place. */
  delete(producerId: number): void {
    const start = this.#startOf(producerId)!;
    const last = this.#end -= ROW_FIELDS;
    this.#index?.set(this.#fields[last], start).delete(producerId);
    this.#fields.copyWithin(start, last, last + ROW_FIELDS);
    if (4 * last < this.#fields.length) this.#resize(2 * last);
  }

  #startOf(producerId: number): number | undefined {
    if (this.#index !== null) return this.#index.get(producerId);
    for (let start = 0; start < this.#end; start += ROW_FIELDS) if (this.#fields[start] === producerId) return start;
  }

  #resize(length: number): void {
    const fields = new Float64Array(length);
    fields.set(this.#fields.subarray(0, this.#end));
    this.#fields = fields;
  }
}

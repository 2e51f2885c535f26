/** The progress of long work, in memory that two threads share. */

const DONE = 0;
const TOTAL = 1;
const UPLOADED = 2;
const CANCELLED = 3;

export class SharedProgress {
  constructor(readonly cells = new Float64Array(new SharedArrayBuffer(4 * Float64Array.BYTES_PER_ELEMENT))) {}

  get done(): number {
    return this.cells[DONE];
  }

  get total(): number {
    return this.cells[TOTAL];
  }

  get uploadedBytes(): number {
    return this.cells[UPLOADED];
  }

  expect(amount: number): void {
    this.cells[TOTAL] += amount;
  }

  /** @throws {Error} once the work is cancelled */
  advance(amount: number): void {
    if (this.cells[CANCELLED] !== 0) throw new Error("cancelled");
    this.cells[DONE] += amount;
  }

  uploaded(bytes: number): void {
    this.cells[UPLOADED] += bytes;
  }

  cancel(): void {
    this.cells[CANCELLED] = 1;
  }
}

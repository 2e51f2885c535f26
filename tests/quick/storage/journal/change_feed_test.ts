import assert from "node:assert/strict";
import { Journal } from "../../../../lib/storage/journal/journal.ts";
import { JournalState } from "../../../../lib/storage/journal/journal_state.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { soleOwner } from "../../../support/volumes/no_session.ts";

async function opener(random: SeededRandom): Promise<() => Promise<Journal>> {
  let disk = new SimulatedDisk({ random });
  let epoch = 0;
  await disk.makeFolder("data");
  await disk.syncFolder("");
  return () => {
    disk = disk.restart();
    return Journal.open({
      ...soleOwner,
      disk,
      folder: "data/j",
      epoch: ++epoch,
      minDeadBytes: 100_000,
      isInFeed: ([key]) => key < 20,
    });
  };
}

/** Applies the records from `offset` on, as a reader does. */
function follow({ feed }: Journal, offset: number, values = new Map<number, number>()): Map<number, number> {
  for (let at = feed.indexOf(offset); at < feed.records.length; at++) {
    const record = feed.records.at(at);
    assert.ok(record.offset >= offset);
    offset = record.offset + 1;
    if (record.value === null) values.delete(record.key[0]);
    else values.set(record.key[0], record.value.length);
  }
  assert.equal(offset, feed.endOffset);
  return values;
}

Deno.test("Readers of a journal's change feed reach its current state, across snapshots and crashes", async () => {
  const random = new SeededRandom(1);
  const reopen = await opener(random);
  let journal = await reopen();
  const expected = new Map<number, number>();
  const seen = new Map<number, number>();
  let position = 0;
  for (let step = 0; step < 400; step++) {
    await journal.append(Array.from({ length: random.between(1, 4) }, () => {
      const key = random.below(30);
      const value = random.chance(0.3) ? null : new Uint8Array(random.below(10_000));
      if (value === null) expected.delete(key);
      else if (key < 20) expected.set(key, value.length);
      return { key: Uint8Array.of(key), value };
    }));
    const { endOffset } = journal.feed;
    if (random.chance(0.03)) journal = await reopen();
    assert.equal(journal.feed.endOffset, endOffset);
    assert.deepEqual(follow(journal, 0), expected);
    if (random.chance(0.95)) continue;
    assert.deepEqual(follow(journal, position, seen), expected);
    position = endOffset;
  }
});

Deno.test("A journal's change feed is bounded, and never keeps a value without its tombstone", () => {
  const state = new JournalState(() => true);
  for (let offset = 0; offset < 200_000; offset++) {
    const key = new TextEncoder().encode(`${offset >> 1}`);
    state.apply({ key, value: offset % 2 === 0 ? key : null, offset, timestamp: 0 });
  }
  const { endOffset } = state.feed;
  const records = Array.from({ length: state.feed.records.length }, (_, at) => state.feed.records.at(at));
  assert.equal(endOffset, 200_000);
  assert.ok(records.length < 60_000);
  assert.ok(records.every(({ value, offset }, at) => value === null || records[at + 1].offset === offset + 1));
});

Deno.test("JournalState finds each key after random changes, and its snapshot ignores later ones", () => {
  const random = new SeededRandom(1);
  const keyOf = (number: number) => Uint8Array.of(number % 256, number >> 8);
  const contentOf = (state: JournalState) =>
    new Map(Array.from(state.values(), ({ key, value }) => [key[0] + 256 * key[1], value!]));
  const [state, rebuilt] = [0, 1].map(() => new JournalState(([first]) => first > 20));
  const expected = new Map<number, Uint8Array>();
  const change = (count: number) => {
    for (let step = 0; step < count; step++) {
      const number = random.below(2000);
      assert.deepEqual(state.get(keyOf(number))?.value, expected.get(number));
      const value = random.chance(0.2)
        ? null
        : new Uint8Array(random.below(random.chance(0.01) ? 50_000 : 60)).fill(step);
      state.apply({ key: keyOf(number), value, offset: state.feed.endOffset, timestamp: step });
      if (value === null) expected.delete(number);
      else expected.set(number, value);
    }
  };
  change(8000);
  const snapshot = state.snapshot();
  const before = [new Map(expected), expected.size, state.bytes];
  change(8000);
  for (const record of snapshot) rebuilt.apply(record);
  assert.deepEqual([contentOf(rebuilt), rebuilt.size, rebuilt.bytes], before);
  assert.deepEqual([contentOf(state), state.size], [expected, expected.size]);
});

Deno.test("JournalState keeps keys with a common prefix or suffix distinct", () => {
  const random = new SeededRandom(1);
  const state = new JournalState(() => true);
  const expected = new Map<string, number>();
  for (let offset = 0; offset < 20_000; offset++) {
    const key = Uint8Array.from({ length: random.below(12) }, () => random.pick([0, 255]));
    assert.equal(state.get(key)?.offset, expected.get(key.join()));
    state.apply({ key, value: key, offset, timestamp: 0 });
    expected.set(key.join(), offset);
  }
  assert.deepEqual(new Map(Array.from(state.values(), ({ key, offset }) => [key.join(), offset])), expected);
});

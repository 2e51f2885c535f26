import assert from "node:assert/strict";
import { segmentOffsets } from "../../../../lib/storage/repair/segment_offsets.ts";

const span = (firstOffset, endOffset) => ({ firstOffset, endOffset });
const SKIP = 2 ** 31;

/** A sealed segment with the offsets 100 to 199, all of which its file has and its fingerprint covers. */
const INTACT = {
  range: span(100, 200),
  foundOffset: 200,
  foundGaps: [],
  syncedOffset: 0,
  isEndUnknown: false,
  logStartOffset: 0,
  givenUp: [],
  doubted: [],
  fingerprintOffset: 200,
  replayed: [],
  isUnrecognized: false,
  isRemote: false,
  hasReadError: false,
};
const NOTHING_WRONG = { endOffset: 200, gaps: [], lacking: [], isProvable: true, isUnconfirmed: false, doubted: [] };
const LAST = { range: span(100, Infinity), fingerprintOffset: 150 };
const lost = (...ranges) => ({ gaps: ranges, lacking: ranges, doubted: ranges });

const CASES = {
  "an intact segment lacks nothing": [{}, {}],
  "a gap is lacking, and doubted from now on": [{ foundGaps: [span(120, 130)] }, lost(span(120, 130))],
  "offsets that were deleted or given up are gaps, but need no person": [
    { foundGaps: [span(100, 130)], logStartOffset: 110, givenUp: [span(110, 125)] },
    { ...lost(span(125, 130)), gaps: [span(100, 130)] },
  ],
  "a last segment lacks what was synced behind its file's end": [
    { ...LAST, foundOffset: 180, syncedOffset: 200 },
    lost(span(180, 200)),
  ],
  "a last segment may have more than is known to be synced": [{ ...LAST, syncedOffset: 160 }, {}],
  "an unknown end skips 2³¹ offsets from what was synced": [
    { ...LAST, foundOffset: 180, syncedOffset: 200, isEndUnknown: true },
    { ...lost(span(180, 200 + SKIP)), endOffset: 200 + SKIP },
  ],
  "an unknown end skips 2³¹ offsets from the file's end, if that is later": [
    { ...LAST, syncedOffset: 160, isEndUnknown: true },
    { ...lost(span(200, 200 + SKIP)), endOffset: 200 + SKIP },
  ],
  "records that have come back are confirmed by the fingerprint": [{ doubted: [span(100, 200)] }, {}],
  "one returned offset beyond the fingerprint puts the whole segment in doubt": [
    { ...LAST, doubted: [span(140, 151)] },
    { isProvable: false, isUnconfirmed: true, doubted: [span(100, 200)] },
  ],
  "the write-ahead log confirms what the fingerprint does not cover": [
    { ...LAST, doubted: [span(140, 200)], replayed: [span(150, 200)] },
    {},
  ],
  "offsets that are still missing, or were given up, need no proof": [
    { ...LAST, doubted: [span(150, 200)], foundGaps: [span(150, 170)], givenUp: [span(170, 200)] },
    lost(span(150, 170)),
  ],
  "doubts about other segments do not count": [{ fingerprintOffset: 0, doubted: [span(0, 100), span(200, 300)] }, {}],
  "an unrecognized file is doubted as far as its fingerprint could confirm it": [
    { ...LAST, isUnrecognized: true, foundGaps: [span(170, 180)] },
    { ...lost(span(170, 180)), isUnconfirmed: true, doubted: [span(100, 150), span(170, 180)] },
  ],
  "a remote segment needs no fingerprint": [
    { isRemote: true, fingerprintOffset: 0, doubted: [span(100, 200)] },
    { isProvable: false },
  ],
  "a read error adds no doubt, and needs a person even for offsets that were given up": [
    { hasReadError: true, foundGaps: [span(100, 200)], givenUp: [span(100, 200)], doubted: [span(50, 110)] },
    { ...lost(span(100, 200)), doubted: [span(100, 110)] },
  ],
};

for (const [name, [evidence, expected]] of Object.entries(CASES)) {
  Deno.test(`segmentOffsets: ${name}`, () => {
    assert.deepEqual(segmentOffsets({ ...INTACT, ...evidence }), { ...NOTHING_WRONG, ...expected });
  });
}

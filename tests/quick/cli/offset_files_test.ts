import assert from "node:assert/strict";
import { readCutFile, readOffsetFile } from "../../../cli/admin/offset_files.ts";

const holding = (text: string) => ({ readTextFile: () => Promise.resolve(text) });
const OFFSETS = [{ topic: "orders", partition: 0, offset: 42 }, { topic: "orders", partition: 1, offset: 7 }];

Deno.test("readOffsetFile() gives the same offsets however a table was saved", async () => {
  for (
    const text of [
      "orders,0,42\norders,1,7",
      "# saved\r\norders, 0, 42\r\n\r\n,,\r\norders , 1 , 7,\r\n",
      '"orders";"0";"42"\n"orders";"1";"7"\n',
      "Offsets of 2026,,\n\nTopic\tPartition\tOffset\norders\t0\t42\norders\t1\t7\n",
      "offset,note,topic,partition\n42,,orders,0\n7,late,orders,1\n",
      "topic offset partition\norders  42 0\norders  7  1\n",
    ]
  ) assert.deepEqual(await readOffsetFile(holding(text), "f"), OFFSETS, text);
});

Deno.test("readOffsetFile() refuses what is ambiguous, and names the line", async () => {
  const problems = {
    "orders,0,42\n\norders,0,43": /f:3: orders\/0 is named twice/,
    "orders;0;1,234": /f:1: expected TOPIC/,
    "orders,0,1.234": /f:1: expected TOPIC/,
    "orders,O,42\norders,1,7": /f:1: expected TOPIC/,
    "orders,O,five\norders,1,7": /f:1: expected TOPIC/,
    "orders,0,9007199254740993": /f:1: expected TOPIC/,
    "topic,partition,offset,new offset\norders,0,1,2": /f:1: the header has 2 columns for the offset/,
    "topic,partition,offset": /holds no offsets/,
  };
  for (const [text, problem] of Object.entries(problems)) {
    await assert.rejects(readOffsetFile(holding(text), "f"), problem, text);
  }
});

Deno.test("readCutFile() reads Kafka's JSON, and refuses a wrong or repeated entry", async () => {
  const read = (partitions: unknown) => readCutFile(holding(JSON.stringify({ partitions })), "f");
  assert.deepEqual(await read(OFFSETS), OFFSETS);
  await assert.rejects(read([null]), { name: "UsageError", message: /f: entry 1: expected/ });
  await assert.rejects(read([...OFFSETS, OFFSETS[0]]), /entry 3: orders\/0 is named twice/);
});

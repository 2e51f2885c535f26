/** A partition for the tests of `kaas admin inspect-partition`. */

import { segmentStem } from "../../../lib/partition_state.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { repositoryFolder } from "../source/source_files.ts";
import { temporaryFolder } from "./temporary_folder.ts";

/** Large enough for a test to catch a process reading the segment. The file is sparse, so it uses no space. */
export const LONG_BYTES = 192 * 1024 * 1024;

export const batch = (offset: number) => buildBatch({ baseOffset: offset, records: [{ value: "a" }, { value: "b" }] });
export const stem = segmentStem(2, 0);

export async function withPartition(fill: (folder: string) => Promise<void>, test: (data: string) => Promise<void>) {
  using temporary = temporaryFolder();
  const data = temporary.path;
  await Deno.mkdir(`${data}/orders/3`, { recursive: true });
  await fill(`${data}/orders/3`);
  await test(data);
}

export async function fillLong(folder: string): Promise<void> {
  await Deno.writeFile(`${folder}/${stem}.log`, new Uint8Array([...batch(0), ...batch(2)]));
  await Deno.truncate(`${folder}/${stem}.log`, LONG_BYTES);
  await Deno.writeFile(`${folder}/${stem}.index`, new Uint8Array(8));
  await Deno.writeFile(`${folder}/${stem}.timeindex`, new Uint8Array(12));
  await Deno.writeFile(`${folder}/${segmentStem(2, 4)}.log`, batch(4));
  await Deno.writeTextFile(
    `${folder}/manifest.json`,
    JSON.stringify({ epoch: 2, highWatermark: 4, logStartOffset: 0 }),
  );
}

export async function output(program: string, args: string[]): Promise<string> {
  const { stdout } = await new Deno.Command(program, { args, cwd: repositoryFolder, stdin: "null", stderr: "inherit" })
    .output();
  return new TextDecoder().decode(stdout);
}

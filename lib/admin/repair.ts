/** Finds the damage to control files whose repair may lose something, so that a person has to decide. */

import type { Random } from "../base/clock.ts";
import { proposeClusterId, readClusterId, uuidText } from "../cluster/membership/cluster_id.ts";
import { GROUP_SHARDS, TRANSACTION_SHARDS } from "../cluster/membership/shard_layout.ts";
import { findJournalFiles, readState } from "../storage/journal/journal_files.ts";
import { readIfExists, replaceFile } from "../volume/disk/atomic_replace.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";

/** Damaged files, and how to repair them. */
interface Damage {
  readonly files: readonly string[];
  /** What the repair does and loses, for the operator. */
  readonly effect: string;
  /** Resolves when the repair is durable. @throws {DiskError} */
  repair(): Promise<void>;
}

interface Search {
  readonly disk: Disk;
  readonly random: Random;
  readonly dataFolder: string;
  /** The id to restore, if the operator knows it. */
  readonly clusterId?: string;
}

const JOURNAL_LOSSES = {
  [GROUP_SHARDS]: "Groups of this shard may go back to older offsets, or to auto.offset.reset.",
  [TRANSACTION_SHARDS]: "Restart the transactional producers, and run kaas admin transactions find-hanging.",
};

/** Changes nothing. @throws {DiskError} also if the folder is not a data folder */
export async function findDamage(search: Search): Promise<Damage[]> {
  await search.disk.stat(`${search.dataFolder}/__cluster`);
  return [...await lostClusterId(search), ...await damagedJournals(search)];
}

async function lostClusterId({ disk, random, dataFolder, clusterId }: Search): Promise<Damage[]> {
  const folder = `${dataFolder}/__cluster`;
  const { isFileDamaged, inName } = await readClusterId(disk, folder);
  if (!isFileDamaged || inName !== null) return [];
  return [{
    files: [`${folder}/cluster.json`],
    effect: clusterId === undefined
      ? "The cluster gets a new id. With several data folders, pass the id from their .kaas-folder.json as --cluster-id."
      : `The cluster id becomes ${clusterId}.`,
    repair: async () => void await proposeClusterId(disk, folder, clusterId ?? uuidText(random.uuid())),
  }];
}

async function damagedJournals({ disk, dataFolder }: Search): Promise<Damage[]> {
  const damages: Damage[] = [];
  for (const [kind, loss] of Object.entries(JOURNAL_LOSSES)) {
    for (const { name } of (await listIfExists(disk, `${dataFolder}/${kind}`)).filter(({ isFolder }) => isFolder)) {
      const folder = `${dataFolder}/${kind}/${name}`;
      const state = await readState(disk, folder, (await findJournalFiles({ disk, folder, epoch: Infinity })).newest);
      if (state?.consent?.isGiven !== false) continue;
      const { damaged, consent, live } = state;
      damages.push({
        files: damaged,
        effect: `The readable entries (${live.size}) are kept, and the files are saved as *.damaged. ${loss}`,
        // Only the shard's owner changes its files, at its next attempt to load them.
        async repair() {
          for (const path of damaged) {
            const bytes = await readIfExists(disk, path);
            if (bytes !== null) await replaceFile(disk, `${path}.damaged`, bytes);
          }
          await replaceFile(disk, consent.path, new Uint8Array(0));
        },
      });
    }
  }
  return damages;
}

/**
 * Remembers the topics whose folders have vanished without a deletion. Only the assignment shows that such a topic has
 * existed, and the controller soon drops it from there. So whoever misses it first writes a witness with its name, which
 * stays until the folder is back, or `kaas repair` has recorded the deletion.
 */

import { repairAdvice } from "../../base/advice.ts";
import type { StorageLogger } from "../../storage/log/log_state.ts";
import { readIfExists } from "../../volume/disk/atomic_replace.ts";
import { type Disk, ignoreDiskError, ignoreGone } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { DELETED_FOLDER } from "../../volume/layout.ts";
import { Witness } from "../../volume/state/witness.ts";
import { deletedFolderName } from "./deleted_topics.ts";
import { idFile, readAssigned, tombstoneOf, type TopicIdentity } from "./topic_files.ts";

const PREFIX = "vanished-topic-";

interface Volume {
  readonly disk: Disk;
  readonly dataFolder: string;
}

/** Returns the topics that the assignment or a witness names. @throws {DiskError} */
export async function expectedTopics(volume: Volume): Promise<TopicIdentity[]> {
  return [...(await readAssigned(volume.disk, volume.dataFolder))?.topics ?? [], ...await witnessedTopics(volume)];
}

async function witnessedTopics({ disk, dataFolder }: Volume): Promise<TopicIdentity[]> {
  const witnesses = (await Witness.all(disk, dataFolder)).filter(({ subject }) => subject.startsWith(PREFIX));
  const found = await Array.fromAsync(witnesses, async ({ subject, path }) => {
    const name = await readIfExists(disk, path);
    return name?.length ? { name: new TextDecoder().decode(name), topicId: subject.slice(PREFIX.length) } : [];
  });
  return found.flat();
}

/** Returns whether a topic is neither in its place nor deleted. @throws {DiskError} */
export async function hasVanished({ disk, dataFolder }: Volume, topic: TopicIdentity): Promise<boolean> {
  const folder = `${dataFolder}/${topic.name}`;
  const { value: id } = await idFile(disk, folder).read();
  // A folder that has lost its id gets it back from the assignment.
  if (id ? id.topicId === topic.topicId : await exists(disk, folder)) return false;
  return !await exists(disk, `${dataFolder}/${DELETED_FOLDER}/${deletedFolderName(topic)}`) &&
    !await tombstoneOf(disk, dataFolder, topic.topicId).exists();
}

/** Durably records that a vanished topic counts as deleted. @throws {DiskError} */
export async function giveUpVanished(volume: Volume, topic: TopicIdentity): Promise<void> {
  await tombstoneOf(volume.disk, volume.dataFolder, topic.topicId).record();
  await volume.disk.remove(witnessOf(volume, topic).path).catch(ignoreGone);
}

function witnessOf({ disk, dataFolder }: Volume, { topicId }: TopicIdentity): Witness {
  return new Witness(disk, dataFolder, PREFIX + topicId);
}

/** The vanished topics that one process knows of. No method throws `DiskError`: this must not hold up other topics. */
export class VanishedTopics {
  readonly #byId = new Map<string, TopicIdentity>();
  #checking: Promise<unknown> | null = null;

  constructor(private readonly options: Volume & { readonly logger: StorageLogger }) {}

  /** Looks for vanished topics. @param isServed spares the volume the questions about most topics */
  async search(isServed: (topic: TopicIdentity) => boolean): Promise<void> {
    const assigned = (await readAssigned(this.options.disk, this.options.dataFolder).catch(ignoreDiskError))?.topics;
    const witnessed = await witnessedTopics(this.options).catch(ignoreDiskError);
    const suspects = [...assigned?.filter((topic) => !isServed(topic)) ?? [], ...witnessed ?? []];
    for (const topic of suspects) await this.check(topic);
  }

  /** Returns the names as last known, and checks them again in the background. */
  names(): string[] {
    const checks = () => Array.from(this.#byId.values(), (topic) => this.check(topic));
    this.#checking ??= Promise.all(checks()).finally(() => this.#checking = null);
    return Array.from(this.#byId.values(), ({ name }) => name);
  }

  /** Finds out whether a topic has vanished, and remembers the answer. */
  async check({ name, topicId }: TopicIdentity): Promise<void> {
    await this.#check({ name, topicId }).catch(ignoreDiskError);
  }

  async #check(topic: TopicIdentity): Promise<void> {
    const { disk, dataFolder, logger } = this.options;
    const witness = witnessOf(this.options, topic);
    if (!await hasVanished(this.options, topic)) {
      this.#byId.delete(topic.topicId);
      if (await witness.exists()) await disk.remove(witness.path).catch(ignoreGone);
    } else if (!this.#byId.has(topic.topicId)) {
      this.#byId.set(topic.topicId, topic);
      logger.error(`a topic's folder has vanished; put it back, or ${repairAdvice(dataFolder)}`, { topic: topic.name });
      await witness.record(new TextEncoder().encode(topic.name));
    }
  }
}

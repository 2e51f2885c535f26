/**
 * Caches the replies of the registry's owner to lookups by ID or GUID. A failed lookup is never cached, so a new ID
 * resolves everywhere at once. The owner invalidates the caches of all brokers before it acknowledges a change that
 * affects such a reply. A broker that misses this, or whose owner is replaced, finds out by polling the revision. Until
 * then it serves cached replies, which is safe because an ID always means the same schema.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { RegistryReply } from "../../registry/api.ts";
import { topicOfSubject } from "../../registry/subjects.ts";
import type { Access } from "../../security/authorization/authorizer.ts";

const CONFIRM_MS = 5000;
/** The memory of an entry, and of each of its subjects, beyond their texts. */
const ENTRY_BYTES = 200;

export interface KnownLookupsOptions {
  readonly clock: Clock;
  readonly maxBytes: number;
  /** Resolves to null if the owner does not tell. */
  currentRevision(): Promise<string | null>;
}

export class KnownLookups {
  /** Oldest first. */
  readonly #entries = new Map<
    string,
    { readonly reply: RegistryReply; readonly topics: string[]; readonly bytes: number }
  >();
  #bytes = 0;
  #revision = "";
  /** How often the cache has been invalidated. */
  #generation = 0;
  #confirmation: Timer | undefined;

  constructor(private readonly options: KnownLookupsOptions) {}

  /** Returns a reply that the caller still has the rights for. */
  get(key: string, access: Access): RegistryReply | undefined {
    const entry = this.#entries.get(key);
    return entry?.topics.every((topic) => access.holds("Describe", "topic", topic)) ? entry.reply : undefined;
  }

  /** Asks the owner, and caches the reply if the owner has marked it as cacheable. */
  async learn(key: string, ask: () => Promise<RegistryReply>): Promise<RegistryReply> {
    const generation = this.#generation;
    const { lasts, ...reply } = await ask();
    // A reply that was under way during a change may be from before it.
    if (!lasts || generation !== this.#generation) return reply;
    if (lasts.revision !== this.#revision) this.#clear(lasts.revision);
    const topics = lasts.subjects.map(topicOfSubject);
    const bytes = [key + reply.body, ...topics].reduce((sum, text) => sum + ENTRY_BYTES + 2 * text.length, 0);
    if (bytes > this.options.maxBytes) return reply;
    this.#delete(key);
    this.#entries.set(key, { reply, topics, bytes });
    this.#bytes += bytes;
    for (const oldest of this.#entries.keys()) {
      if (this.#bytes <= this.options.maxBytes) break;
      this.#delete(oldest);
    }
    this.#confirmation ??= this.#confirmLater();
    return reply;
  }

  /** Also drops the replies that are under way, and stops asking for the revision. */
  forget(): void {
    this.#generation++;
    this.#clear("");
    this.#confirmation?.cancel();
    this.#confirmation = undefined;
  }

  #clear(revision: string): void {
    this.#entries.clear();
    this.#bytes = 0;
    this.#revision = revision;
  }

  #delete(key: string): void {
    this.#bytes -= this.#entries.get(key)?.bytes ?? 0;
    this.#entries.delete(key);
  }

  #confirmLater(): Timer {
    const generation = this.#generation;
    return this.options.clock.schedule(CONFIRM_MS, async () => {
      const revision = await this.options.currentRevision();
      if (generation !== this.#generation) return;
      if (revision !== null && revision !== this.#revision) this.forget();
      else this.#confirmation = this.#confirmLater();
    });
  }
}

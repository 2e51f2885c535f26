/** A broker's way to the schema registry, whose code is loaded on first use. */

import type { Topic } from "../../cluster/topics/topic_registry.ts";
import type { RefusedRecords } from "../../protocol/records/validate.ts";
import type { BatchThread } from "../partitions/batch_thread.ts";
import type { SchemaService, SchemaServiceOptions } from "./schema_service.ts";
import type { SchemaValidation } from "./schema_validation.ts";

export class Schemas {
  #service: Promise<SchemaService> | undefined;
  #validation: SchemaValidation | undefined;

  constructor(private readonly options: SchemaServiceOptions, private readonly batchThread: BatchThread) {}

  service(): Promise<SchemaService> {
    return this.#service ??= import("./schema_service.ts").then(({ SchemaService }) => new SchemaService(this.options));
  }

  /** Returns why a topic refuses a well-formed batch, or null. Waits only for a schema that is new to this broker. */
  refusalOf(topic: Topic, batch: Uint8Array): RefusedRecords | null | Promise<RefusedRecords | null> {
    const { settings } = topic;
    if (!settings["confluent.value.schema.validation"] && !settings["confluent.key.schema.validation"]) return null;
    if (this.#validation) return this.#validation.refusalOf(topic, batch);
    return Promise.all([import("./schema_validation.ts"), this.service()]).then(([{ SchemaValidation }, service]) => {
      this.#validation ??= new SchemaValidation(this.options.clock, service, this.batchThread);
      return this.#validation.refusalOf(topic, batch);
    });
  }

  async stop(): Promise<void> {
    (await this.#service)?.stop();
  }
}

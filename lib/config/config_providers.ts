/**
 * Kafka's configuration providers (KIP-297, KIP-421): `${NAME:KEY}` or `${NAME:PATH:KEY}` in a value stands for a
 * variable, an entry of a properties file, or a file in a folder. Unlike in Kafka, what is meant for a provider but
 * cannot be resolved is an error: it would be a password that anybody can guess.
 */

import { join, resolve, sep } from "node:path";
import { parseProperties } from "./properties.ts";

const PLACEHOLDER = /\$\{[^}]*\}/g;
/** The supported provider classes. Strimzi had its own class for environment variables before Kafka did. */
const CLASS =
  /^(?:org\.apache\.kafka\.common\.config\.provider\.|io\.strimzi\.kafka\.)?(EnvVar|File|Directory)ConfigProvider$/;
/** The provider names that are common in guides and Kubernetes operators. */
const USUAL_NAME = /^(env|file|dir|directory|vault|secrets?|securepass|strimzi(env|file|dir))$/;

/** Returns whether a setting configures the providers themselves. */
export function isProviderSetting(name: string): boolean {
  return /^config\.providers(\..+\.(class|param\.(allowlist\.pattern|allowed\.paths)))?$/.test(name);
}

/** Returns the placeholders in a value. Only in a secret does `${NAME}` count: mapping rules use that form too. */
export function placeholdersIn(value: string, isSecret: boolean): string[] {
  return (value.match(PLACEHOLDER) ?? []).filter((one) => isSecret || one.includes(":"));
}

/** Returns whether a whole value is `${NAME}`, or a placeholder for a provider with a usual name. */
export function isUsualPlaceholder(value: string): boolean {
  const [, name, rest] = /^\$\{([^:]*)(:.*)?\}$/s.exec(value) ?? [];
  // Also match shell syntax such as `${NAME:-default}`, which remains if no shell has expanded the value.
  return name !== undefined && (rest === undefined || USUAL_NAME.test(name) || /^:[-=?+]/.test(rest));
}

export interface ProviderSources {
  readonly environment: Readonly<Record<string, string>>;
  readonly readTextFile: (path: string) => Promise<string>;
}

export class ConfigProviders {
  /** @param settingOf returns a setting for which {@link isProviderSetting} holds */
  constructor(
    private readonly settingOf: (name: string) => string | undefined,
    private readonly sources: ProviderSources,
  ) {}

  /** Replaces the placeholders in a value. @throws {Error} that quotes no part of a secret */
  async fill(value: string, isSecret: boolean): Promise<string> {
    const found = new Map<string, string>();
    for (const placeholder of placeholdersIn(value, isSecret)) found.set(placeholder, await this.#lookUp(placeholder));
    return value.replace(PLACEHOLDER, (placeholder) => found.get(placeholder) ?? placeholder);
  }

  async #lookUp(placeholder: string): Promise<string> {
    const [, name, path = "", key] = /^\$\{([^:]*):(?:(.*):)?(.*)\}$/s.exec(placeholder) ?? [];
    const declared = this.settingOf("config.providers");
    if (!declared && name !== undefined && !USUAL_NAME.test(name)) return placeholder;
    if (!declared?.split(",").some((one) => one.trim() === name)) {
      const shown = USUAL_NAME.test(name) ? placeholder : "${…}";
      throw new Error(`${shown} is not resolved; replace it, or name its provider in config.providers`);
    }
    const own = (setting: string) => this.settingOf(`config.providers.${name}.${setting}`);
    const kind = CLASS.exec(own("class") ?? "")?.[1];
    const fail = (why: string): never => {
      throw new Error(`${placeholder} is not resolved: ${why}`);
    };
    if (kind === undefined) {
      fail(
        `config.providers.${name}.class must be Kafka's EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider`,
      );
    }
    if (kind === "EnvVar") {
      if (!new RegExp(`^(?:${own("param.allowlist.pattern") ?? ".*"})$`).test(key)) {
        fail("allowlist.pattern excludes it");
      }
      return Object.hasOwn(this.sources.environment, key)
        ? this.sources.environment[key]
        : fail("the variable is not set");
    }
    const file = kind === "File" ? resolve(path) : resolve(path, key);
    const isAllowed = (own("param.allowed.paths") || undefined)?.split(",").some((one) =>
      (file + sep).startsWith(join(resolve(one.trim()), sep))
    );
    if (isAllowed === false) fail("allowed.paths excludes it");
    const text = await this.sources.readTextFile(file).catch((error) =>
      fail(`${file} cannot be read: ${error.message}`)
    );
    return kind === "File" ? parseProperties(text).get(key)?.value ?? fail("the file has no such entry") : text;
  }
}

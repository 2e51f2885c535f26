/** Named profiles: files in the format of Kafka's `client.properties`, in `~/.config/kaas`. */

import { UsageError } from "../../lib/base/command_errors.ts";

type Environment = Readonly<Record<string, string>>;

/** The methods throw {@link UsageError}, or the system's error. */
export class Profiles {
  readonly #home: string | undefined;

  constructor({ XDG_CONFIG_HOME, HOME, APPDATA }: Environment) {
    this.#home = XDG_CONFIG_HOME || (HOME ? `${HOME}/.config` : APPDATA);
  }

  get #folder(): string {
    if (!this.#home) throw new UsageError(["profiles need HOME or XDG_CONFIG_HOME"]);
    return `${this.#home}/kaas`;
  }

  async names(): Promise<string[]> {
    const entries = await Array.fromAsync(Deno.readDir(this.#folder)).catch(() => []);
    return entries.flatMap(({ name }) => /^(.+)\.properties$/.exec(name)?.[1] ?? []).sort();
  }

  /** Returns the file of a profile that exists. */
  async fileOf(name: string): Promise<string> {
    const names = await this.names();
    if (names.includes(name)) return `${this.#folder}/${name}.properties`;
    throw new UsageError([`there is no profile ${name}${names.length > 0 ? `, only ${names.join(", ")}` : ""}`]);
  }

  /** Returns the name of the profile in use, or "". */
  async current(): Promise<string> {
    return this.#home ? (await Deno.readTextFile(`${this.#folder}/current-profile`).catch(() => "")).trim() : "";
  }

  /** Makes a profile the one in use; "" for none. */
  async use(name: string): Promise<void> {
    if (name !== "") await this.fileOf(name);
    await this.#write("current-profile", name);
  }

  async create(name: string, properties: string): Promise<void> {
    if (!/^\w[\w.-]*$/.test(name)) {
      throw new UsageError(["a profile's name consists of letters, digits, '.', '_' and '-'"]);
    }
    if ((await this.names()).includes(name)) throw new UsageError([`profile ${name} already exists`]);
    await this.#write(`${name}.properties`, properties);
  }

  async delete(name: string): Promise<void> {
    await Deno.remove(await this.fileOf(name));
    if (await this.current() === name) await this.use("");
  }

  async #write(name: string, text: string): Promise<void> {
    await Deno.mkdir(this.#folder, { recursive: true, mode: 0o700 });
    await Deno.writeTextFile(`${this.#folder}/${name}`, text, { mode: 0o600 });
  }
}

/**
 * Returns the environment in which a command connects with its profile. The profile in use yields to any other way of
 * naming a cluster, so that its password is never sent to another one. @throws {UsageError}
 */
export async function withProfile(
  environment: Environment,
  { profile, commandConfig }: { readonly profile?: string; readonly commandConfig?: unknown },
  isNamedByFlag: boolean,
): Promise<Environment> {
  if (profile !== undefined && commandConfig) {
    throw new UsageError(["--profile and --command-config are mutually exclusive"]);
  }
  const profiles = new Profiles(environment);
  const { KAAS_PROFILE, KAAS_BOOTSTRAP, KAAS_CLIENT_CONFIG } = environment;
  const name = isNamedByFlag
    ? profile
    : KAAS_PROFILE || (!KAAS_BOOTSTRAP && !KAAS_CLIENT_CONFIG && await profiles.current()) || undefined;
  return name === undefined
    ? environment
    : { ...environment, KAAS_BOOTSTRAP: "", KAAS_CLIENT_CONFIG: await profiles.fileOf(name) };
}

/** The Maven artifact, made by its task, and used from its repository by projects outside the checkout. */

import { cpSync, mkdirSync, readdirSync, symlinkSync } from "node:fs";
import { homedir } from "node:os";
import { basename } from "node:path";
import { repositoryFolder } from "../source/source_files.ts";
import { NpmProject } from "./npm_package.ts";

/** For JVMs that end before the optimizing compiler pays off. */
export const SHORT_LIVED_JVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC";

export class MavenArtifact implements Disposable {
  readonly #shell = new NpmProject();
  readonly #folder = this.#shell.folder;

  async build(): Promise<void> {
    await this.#shell.says(
      `"${Deno.execPath()}" task --config "${repositoryFolder}deno.json" maven "$PWD" --this-platform`,
      { MAVEN_OPTS: SHORT_LIVED_JVM },
    );
    // Maven never fetches a version twice. So it gets all that it has downloaded before, but no earlier build of kaas.
    const downloaded = `${homedir()}/.m2/repository`;
    mkdirSync(`${this.#folder}/local`);
    for (const name of readdirSync(downloaded)) {
      if (name !== "kaas") symlinkSync(`${downloaded}/${name}`, `${this.#folder}/local/${name}`);
    }
  }

  /** Copies a project of the checkout. Returns a function that runs Maven there, and resolves to its output. */
  project(path: string): (args: string) => Promise<string> {
    const folder = `${this.#folder}/${basename(path)}`;
    for (const name of ["pom.xml", "src"]) {
      cpSync(`${repositoryFolder}${path}/${name}`, `${folder}/${name}`, { recursive: true });
    }
    symlinkSync("../kaas-maven", `${folder}/kaas-maven`);
    const maven = `mvn --batch-mode --strict-checksums -Dmaven.repo.local="${this.#folder}/local"`;
    const env = { MAVEN_OPTS: SHORT_LIVED_JVM, XDG_CACHE_HOME: `${this.#folder}/cache` };
    return (args) => this.#shell.says(`cd "${folder}"; ${maven} ${args}`, env);
  }

  [Symbol.dispose](): void {
    this.#shell[Symbol.dispose]();
  }
}

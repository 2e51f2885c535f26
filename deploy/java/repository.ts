/** Writes artifacts and their POMs in the layout of a Maven repository. */

import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

/** Maven Central gives out only groups that are domains, so no stranger's artifact can have these coordinates. */
const GROUP = "kaas";

export interface Coordinates {
  readonly id: string;
  readonly version: string;
}

export interface Artifact extends Coordinates {
  readonly description: string;
  readonly license: string;
  /** Paths of jars, by what follows the version in their names. */
  readonly jars: Readonly<Record<string, string>>;
  /** Of these, a project needs the one for its system. */
  readonly runtimes?: readonly (Coordinates & { readonly os: string })[];
}

function coordinates({ id, version }: Coordinates): string {
  return `<groupId>${GROUP}</groupId><artifactId>${id}</artifactId><version>${version}</version>`;
}

function profile(id: string, activation: string, needed: readonly Coordinates[]): string {
  const dependencies = needed.map((one) =>
    `        <dependency>${coordinates(one)}<scope>runtime</scope></dependency>`
  );
  return `    <profile>
      <id>${id}</id>
      <activation>${activation}</activation>
      <dependencies>
${dependencies.join("\n")}
      </dependencies>
    </profile>
`;
}

function pomOf(artifact: Artifact): string {
  const { runtimes = [] } = artifact;
  const profiles = runtimes.map((runtime) => profile(runtime.id, `<os>${runtime.os}</os>`, [runtime]));
  // Maven drops this profile when another fits. Gradle ignores the others, and so gets every runtime.
  if (runtimes.length > 0) profiles.push(profile("any-system", "<activeByDefault>true</activeByDefault>", runtimes));
  return `<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  ${coordinates(artifact)}
  <description>${artifact.description}</description>
  <licenses><license><name>${artifact.license}</name></license></licenses>
  <profiles>
${profiles.join("")}  </profiles>
</project>
`;
}

export function addArtifact(repository: string, artifact: Artifact): void {
  const folder = `${repository}/${GROUP}/${artifact.id}/${artifact.version}`;
  mkdirSync(folder, { recursive: true });
  const write = (ending: string, content: string | Uint8Array) => {
    const path = `${folder}/${artifact.id}-${artifact.version}${ending}`;
    writeFileSync(path, content);
    writeFileSync(`${path}.sha1`, createHash("sha1").update(content).digest("hex"));
  };
  for (const [ending, path] of Object.entries(artifact.jars)) write(ending, readFileSync(path));
  write(".pom", pomOf(artifact));
}

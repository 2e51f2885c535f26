/** Recognizes a client's library by the software name and version that it sends with ApiVersions (KIP-511). */

export interface ClientLibrary {
  readonly name: "Java" | "librdkafka" | "franz-go";
  /** Both are 0 if the client sends no version number. */
  readonly major: number;
  readonly minor: number;
}

/** Returns null for any other library. */
export function libraryOf(softwareName: string, softwareVersion: string): ClientLibrary | null {
  const name = nameOf(softwareName, softwareVersion);
  if (name === null) return null;
  // A binding may send its own version first, as in "1.11.1-librdkafka-2.16.0".
  const [, major = 0, minor = 0] = /^v?(\d+)\.(\d+)/.exec(softwareVersion.split("rdkafka-").at(-1)!) ?? [];
  return { name, major: Number(major), minor: Number(minor) };
}

function nameOf(softwareName: string, softwareVersion: string): ClientLibrary["name"] | null {
  if (softwareName === "apache-kafka-java") return "Java";
  if (softwareName === "kgo") return "franz-go";
  const isLibrdkafka = /^librdkafka$|^confluent-kafka-/.test(softwareName) || softwareVersion.includes("rdkafka-");
  return isLibrdkafka ? "librdkafka" : null;
}

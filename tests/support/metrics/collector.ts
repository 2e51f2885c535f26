/** An OTLP receiver. It reads fields by their numbers in the specification, without the exporter's schema. */

import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";

/** Returns the contents of the fields at this path of field numbers. */
export function fieldsAt(message: Uint8Array, ...[first, ...rest]: number[]): Uint8Array[] {
  if (first === undefined) return [message];
  const found: Uint8Array[] = [];
  for (const reader = new BinaryReader(message); reader.pos < reader.len;) {
    const [field, type] = reader.tag();
    const content = type === WireType.LengthDelimited ? reader.bytes() : reader.skip(type);
    if (field === first) found.push(...fieldsAt(content, ...rest));
  }
  return found;
}

export function textAt(message: Uint8Array, ...path: number[]): string {
  return new TextDecoder().decode(fieldsAt(message, ...path)[0]);
}

/** Returns the text attributes at a path. */
export function attributesAt(message: Uint8Array, ...path: number[]): Record<string, string> {
  return Object.fromEntries(fieldsAt(message, ...path).map((pair) => [textAt(pair, 1), textAt(pair, 2, 1)]));
}

/** Starts a receiver that requires the header configured in its returned `environment`. */
export function startCollector(tls?: Deno.TlsCertifiedKeyPem) {
  const received: { path: string; resource: Record<string, string>; item: Uint8Array }[] = [];
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, ...tls, onListen() {}, onError: () => new Response() },
    async ({ url, headers, body }) => {
      const isZipped = headers.get("content-encoding") === "gzip";
      const bytes = await new Response(isZipped ? body!.pipeThrough(new DecompressionStream("gzip")) : body).bytes();
      if (collector.isDown || headers.get("authorization") !== "Bearer s3cret") {
        return new Response(null, {
          status: 503,
        });
      }
      for (const origin of fieldsAt(bytes, 1)) {
        const resource = attributesAt(origin, 1, 1);
        for (const item of fieldsAt(origin, 2, 2)) received.push({ path: new URL(url).pathname, resource, item });
      }
      return new Response();
    },
  );
  const collector = {
    isDown: false,
    environment: {
      OTEL_EXPORTER_OTLP_ENDPOINT: `${tls ? "https" : "http"}://127.0.0.1:${server.addr.port}`,
      OTEL_EXPORTER_OTLP_HEADERS: "authorization=Bearer%20s3cret",
    },
    metrics: (prefix: string) =>
      received.filter(({ path, item }) => path === "/v1/metrics" && textAt(item, 1).startsWith(prefix)),
    spans: () => received.filter(({ path }) => path === "/v1/traces").map(({ item }) => item),
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
  return collector;
}

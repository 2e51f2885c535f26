/** Sends the export requests of one signal over HTTP. A request that fails is counted and dropped. */

import { errorText, type Logger } from "../logger.ts";
import type { OtlpTarget } from "./otlp_settings.ts";

/** The connection to a collector. */
export class OtlpSender {
  /** Requests that the collector has not accepted. */
  failures = 0;
  #client: Deno.HttpClient | null = null;
  #isFailing = false;
  readonly #closing = new AbortController();

  constructor(private readonly target: OtlpTarget, private readonly logger: Logger) {}

  /** Sends the parts as one request. Resolves to whether it was accepted. */
  async send(parts: readonly Uint8Array[]): Promise<boolean> {
    try {
      await this.#post(new Blob(parts as Uint8Array<ArrayBuffer>[]));
      this.#isFailing = false;
    } catch (error) {
      this.failures++;
      if (!this.#isFailing) this.#report(error);
      this.#isFailing = true;
    }
    return !this.#isFailing;
  }

  /** Ends the requests in flight. Later requests fail. */
  close(): void {
    this.#closing.abort();
    this.#disconnect();
  }

  #disconnect(): void {
    this.#client?.close();
    this.#client = null;
  }

  #report(error: unknown): void {
    // A user name or a query can be a token. The runtime's errors repeat the URL.
    const { origin, pathname } = new URL(this.target.url);
    const url = origin + pathname;
    this.logger.warn("OTLP export failed", { url, error: errorText(error).replace(/https?:\/\/[^\s)]+/g, () => url) });
  }

  async #post(data: Blob): Promise<void> {
    const { url, timeoutMs, compresses, tls } = this.target;
    const headers = new Headers(this.target.headers);
    headers.set("content-type", "application/x-protobuf");
    if (compresses) headers.set("content-encoding", "gzip");
    const body = await new Response(compresses ? data.stream().pipeThrough(new CompressionStream("gzip")) : data)
      .bytes();
    if (this.#client === null) {
      const { decodePem } = await import("../../text_decoding.ts");
      const paths = [tls.ca, tls.certificate, tls.key];
      const [ca, cert, key] = await Promise.all(paths.map((path) => path && Deno.readFile(path).then(decodePem)));
      this.#closing.signal.throwIfAborted();
      this.#client ??= Deno.createHttpClient({ caCerts: ca ? [ca] : [], cert, key });
    }
    const client = this.#client;
    const signal = AbortSignal.any([this.#closing.signal, AbortSignal.timeout(timeoutMs)]);
    let response: Response;
    try {
      response = await fetch(url, { method: "POST", headers, body, client, signal });
      await response.body?.pipeTo(new WritableStream());
    } catch (error) {
      // With HTTP/2, later requests would keep using a connection that has gone silent, until TCP gives up.
      if (this.#client === client) this.#disconnect();
      throw error;
    }
    if (!response.ok) throw new Error(`HTTP status ${response.status}`);
  }
}

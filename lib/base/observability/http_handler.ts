/** What the health port, the console and the schema registry give to an HTTP server, and get from it. */

/** The part of the standard `Request` that handlers use. */
export interface HttpRequest {
  readonly method: string;
  /** Absolute, with the client's `Host` header. It may be malformed. */
  readonly url: string;
  /** Names must be in lower case. */
  readonly headers: Pick<Headers, "get">;
  /** May be read once. */
  readonly body: ReadableStream<Uint8Array> | null;
}

/** A response whose whole body is known. It is cheaper than a standard `Response`. */
export interface TextResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly text: string;
  /** Called when the text has left, or the connection has closed. */
  onSent?(): void;
}

export interface HttpHandler {
  answer(request: HttpRequest, clientHost: string): Promise<Response | TextResponse>;
  /** Returns the response to a request whose `answer` has failed. */
  onError(error: unknown): Response;
}

/** The current TLS settings of a port. Each connection reads them again. */
export interface HttpTls {
  readonly identity: Deno.TlsCertifiedKeyPem;
  readonly policy: {
    readonly versions: Record<"minVersion" | "maxVersion", "TLSv1.2" | "TLSv1.3">;
    /** The standard names of the cipher suites that end a connection. */
    readonly unwanted: readonly string[];
  };
  /** Calls `listener` whenever `identity` has been replaced. */
  onRenewal(listener: () => void): void;
}

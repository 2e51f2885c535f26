/**
 * Decides who may use the console, and passes their requests to its thread. Searches and large answers thus never occupy
 * the broker's event loop. The thread ends when it is idle.
 */

import { Buffer } from "node:buffer";
import { KeyedMutex } from "../../../base/async/mutex.ts";
import { Thread } from "../../../base/async/thread.ts";
import { clientOf, limitReached, runAsClient } from "../../../base/client.ts";
import { systemClock, type Timer } from "../../../base/clock.ts";
import { isRefusal } from "../../../base/errors.ts";
import { formatAddress } from "../../../base/ip_address.ts";
import { MemoryReservation } from "../../../base/memory_budget.ts";
import type { HttpRequest } from "../../../base/observability/http_handler.ts";
import { ANONYMOUS_PRINCIPAL, type Principal } from "../../../base/principal.ts";
import { Jobs } from "../../../broker/operations/jobs.ts";
import type { RunningBroker } from "../../../broker/start_broker.ts";
import { interBrokerListener, type ListenerSecurity } from "../../../config/listener_security.ts";
import { CLUSTER, resourceCodes } from "../../../security/authorization/acl.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import { requireDescriptors } from "../../../volume/disk/machine.ts";
import { crossOriginProblem, protectiveHeaders } from "../../http/browser_guard.ts";
import { bodyOf } from "../../http/request_body.ts";
import type { Need } from "../api.ts";
import { type HostBroker, jsonReply, type Reply, type Task } from "./calls.ts";
import { Sessions } from "./sessions.ts";
import type { ConsoleSettings, HostSettings } from "./settings.ts";

const IDLE_MS = 300_000;
const MAX_BODY_BYTES = 4 << 20;
const BOUND = "the bound on console requests";
const MAX_AT_ONCE = 64;
const MAX_CHANGES_PER_USER = 8;
/** A stream is cancelled if the browser takes nothing for this long. */
const UNREAD_MS = 60_000;
/** The memory that is reserved while a search takes a step, or a message is opened. */
const READING_BYTES = 3 << 20;
/** A parsed body takes several times its size. A small body is not counted. */
const BODY_FACTOR = 8;
const SMALL_BODY_BYTES = 16 << 10;
const NO_ROOM = jsonReply({ error: "too many searches and downloads are running" }, 503);

export class Gateway {
  readonly #sessions = new Sessions();
  readonly #jobs = new Jobs(systemClock, MAX_CHANGES_PER_USER);
  readonly #thread = new Thread<Task & { id: number }, string>({
    name: "console",
    module: Deno.mainModule,
    requireDescriptors,
    errorOf: (text) => new Error(text),
  });
  /** Counts running operations by user, and running logins by address, so that no client can starve the others. */
  readonly #running = new Map<string, number>();
  /** A small batch can hold a huge message, so a client opens one message at a time. */
  readonly #opening = new KeyedMutex();
  /** The memory of each response that the browser has yet to take. */
  readonly #streams = new Map<number, MemoryReservation>();
  readonly #hosts: readonly string[];
  /** The HTTP authentication schemes that stand for the listeners' mechanisms. */
  readonly #schemes: readonly string[];
  /** A verification or a restore may take longer than the thread is allowed to be idle. */
  #calls = 0;
  #idle: ReturnType<typeof setTimeout> | undefined;

  /** @param loginListeners the listeners whose ways of logging in the console accepts */
  constructor(
    private readonly broker: RunningBroker,
    private readonly settings: HostSettings & ConsoleSettings,
    private readonly loginListeners: readonly ListenerSecurity[],
  ) {
    const own = broker.advertised.map(({ host }) => host);
    this.#hosts = [...settings.hosts, ...own, settings.address?.hostname ?? "localhost"].map((name) =>
      name.toLowerCase()
    );
    const mechanisms = loginListeners.flatMap(({ mechanisms }) => mechanisms);
    this.#schemes = [...new Set(mechanisms.map((name) => name === "OAUTHBEARER" ? "Bearer" : "Basic"))];
  }

  async answer(request: HttpRequest, clientHost: string): Promise<Response> {
    const token = request.headers.get("kaas-token") ?? "";
    const error = crossOriginProblem(request, this.#hosts);
    const { status, type, body, stream } = error === null
      ? await runAsClient(clientHost, () => this.#reply(request, token, clientHost), this.broker.reportLimit)
      : jsonReply({ error }, 403);
    const headers = { ...protectiveHeaders, "content-type": `${type}; charset=utf-8` };
    return new Response(stream === undefined ? body : this.#pieces(stream, token), { status, headers });
  }

  close(): void {
    clearTimeout(this.#idle);
    this.#thread.end();
  }

  #reply(request: HttpRequest, token: string, clientHost: string): Promise<Reply> | Reply {
    const path = new URL(request.url).pathname;
    if (request.method === "GET") return this.#call({ kind: "file", path });
    const name = path.replace(/^\/api\//, "");
    if (name === "login") return this.#limited("logins", clientHost, () => this.#logIn(request, clientHost));
    if (name === "logout") return jsonReply(this.#sessions.close(token));
    const principal = this.#principalOf(token);
    if (principal === null) return this.#logInFirst();
    const client = clientOf({ principal, clientHost });
    return this.#limited("operations", client, async () => {
      const pool = this.broker.memory.console;
      const memory = new MemoryReservation(pool);
      let isTooLarge = false;
      const admits = (size: number) => {
        if (size <= SMALL_BODY_BYTES) return true;
        isTooLarge = size > MAX_BODY_BYTES;
        const fits = !isTooLarge && pool.admits(client, size * BODY_FACTOR - memory.bytes);
        if (fits) memory.resize(size * BODY_FACTOR, client);
        return fits;
      };
      const body = await bodyOf(request, admits, BOUND);
      if (isTooLarge) limitReached(BOUND);
      return await this.#operate(name, body, request.headers, clientHost).finally(() => memory.release());
    });
  }

  #logInFirst(): Reply {
    return jsonReply({ error: "log in first", schemes: this.#schemes }, 401);
  }

  #principalOf(token: string): Principal | null {
    return this.broker.authentication.isSecured ? this.#sessions.principalOf(token) : ANONYMOUS_PRINCIPAL;
  }

  async #limited(what: string, client: string, run: () => Promise<Reply>): Promise<Reply> {
    const kind = `${what} ${client}`;
    const count = this.#running.get(kind) ?? 0;
    if (count >= MAX_AT_ONCE) {
      limitReached(`the bound on simultaneous console ${what}`, client);
      return jsonReply({ error: "the console is busy; try again" }, 503);
    }
    this.#running.set(kind, count + 1);
    return await runAsClient(client, run).finally(() => {
      const left = this.#running.get(kind)! - 1;
      if (left > 0) this.#running.set(kind, left);
      else this.#running.delete(kind);
    });
  }

  async #logIn({ headers }: HttpRequest, clientHost: string): Promise<Reply> {
    const { authentication, authorizer } = this.broker;
    const authorization = headers.get("authorization") ?? "";
    const colons = Number(headers.get("kaas-user-colons")) || 0;
    const isOffered = this.#schemes.includes(authorization.split(" ")[0]);
    const proof = isOffered
      ? await authentication.httpLogin(authorization, clientHost, this.loginListeners, colons)
      : null;
    if (proof === null) return jsonReply({ error: "these credentials are not valid" }, 401);
    authorizer.audit.loggedIn({ principal: proof.principal, clientHost }, { mechanism: "console" });
    return jsonReply(this.#sessions.open(proof));
  }

  async #operate(
    name: string,
    body: string | null,
    headers: HttpRequest["headers"],
    clientHost: string,
  ): Promise<Reply> {
    const { authentication } = this.broker;
    if (body === null) return jsonReply({ error: "the request is too large or too slow" }, 413);
    const home = await this.#home();
    // A client can hold its body back until its session or its rights have been revoked.
    const principal = this.#principalOf(headers.get("kaas-token") ?? "");
    if (principal === null) return this.#logInFirst();
    if (name === "may" && body.length <= SMALL_BODY_BYTES) {
      return jsonReply(mayDo(this.broker.authorizer.accessOf({ principal, clientHost }, "console"), body));
    }
    const who = { user: authentication.isSecured ? principal.name : null, clientHost };
    const client = clientOf({ principal, clientHost });
    const id = headers.get("kaas-confirmation");
    const isConfirmation = id !== null && !home.isReadOnly;
    const run = () => this.#withinBudget({ kind: "operation", name, body, isConfirmation, who, home }, client);
    if (isConfirmation) return await this.#confirm(principal.name, `${id} ${name}`, run);
    return await (name === "message" ? this.#opening.run(client, run) : run());
  }

  /** A browser repeats a confirmation while it runs, and by itself if an answer is lost. */
  async #confirm(user: string, id: string, run: () => Promise<Reply>): Promise<Reply> {
    const change = async () => ({ result: JSON.stringify(await run()) });
    const refusal = this.#jobs.start(user, id, () => this.broker.confirmations.once(user, id, [], change));
    const outcome = refusal ?? (await this.#jobs.stateOf(user, id)).outcome;
    if (outcome === null) return jsonReply(null, 202);
    // The change has not begun if the bound has refused it.
    return isRefusal(outcome) ? jsonReply({ error: outcome.message }, refusal ? 429 : 503) : JSON.parse(outcome.result);
  }

  /** Runs an operation, and reserves memory for reading records, and for a streamed response. */
  async #withinBudget(task: Task & { kind: "operation" }, client: string): Promise<Reply> {
    const pool = this.broker.memory.console;
    const reading = new MemoryReservation(pool);
    if (task.name === "message" || task.name === "search") {
      if (!pool.admitsBriefly(client, READING_BYTES)) return NO_ROOM;
      reading.resize(READING_BYTES, client);
    }
    const reply = await this.#call(task).finally(() => reading.release());
    const { stream, heldBytes = 0 } = reply;
    if (stream === undefined) return reply;
    if (!pool.admitsBriefly(client, Math.min(heldBytes, READING_BYTES))) {
      await this.#call({ kind: "cancel", stream });
      return NO_ROOM;
    }
    this.#streams.set(stream, new MemoryReservation(pool)).get(stream)!.resize(heldBytes, client);
    return reply;
  }

  async #home(): Promise<HostBroker> {
    const { listeners, advertised, authentication, authorizer, secret } = this.broker;
    const { config, isReadOnly, registryUrl } = this.settings;
    const { name, hasTls } = interBrokerListener(config)!;
    const at = listeners.findIndex((one) => one.name === name);
    const isOpen = !authentication.isSecured && authorizer.mode === "off" && !hasTls;
    const [loginListener] = this.loginListeners;
    const { host, port } = advertised.find((one) => one.name === loginListener.name)!;
    return {
      isReadOnly,
      registryUrl,
      erasures: this.broker.eraser.finishedCount,
      listener: { bound: listeners[at], advertised: advertised[at], hasTls },
      caCerts: authentication.tlsOf(name)?.knownIssuers ?? [],
      brokersKey: isOpen ? null : await secret.derive("brokers"),
      kcat: [
        ...["-b", formatAddress({ host, port })],
        ...loginListener.protocol === "PLAINTEXT" ? [] : ["-X", `security.protocol=${loginListener.protocol}`],
        ...loginListener.hasSasl ? ["-X", `sasl.mechanism=${loginListener.mechanisms[0]}`] : [],
      ],
    };
  }

  /** Fetches pieces as fast as the browser takes them, and only while the session lasts. */
  #pieces(stream: number, token: string): ReadableStream<Uint8Array> {
    const ask = (kind: "next" | "cancel") => this.#call({ kind, stream }).catch(() => null);
    let unread: Timer | undefined;
    const end = () => {
      unread?.cancel();
      this.#streams.get(stream)?.release();
      if (this.#streams.delete(stream) && this.#thread.isRunning) void ask("cancel");
    };
    return new ReadableStream({
      pull: async (controller) => {
        unread?.cancel();
        unread = systemClock.schedule(UNREAD_MS, end);
        const reply = this.#streams.has(stream) && this.#principalOf(token) !== null ? await ask("next") : null;
        if (reply?.body) controller.enqueue(Buffer.from(reply.body));
        if (reply?.stream !== undefined) return;
        end();
        controller.close();
      },
      cancel: end,
    });
  }

  async #call(task: Task): Promise<Reply> {
    clearTimeout(this.#idle);
    this.#calls++;
    return await this.#thread.call((id) => ({ ...task, id })).finally(() => {
      if (--this.#calls === 0 && this.#thread.isRunning) this.#idle = setTimeout(() => this.close(), IDLE_MS);
    }).catch((error) => {
      if (!(error instanceof DiskError)) throw error;
      return jsonReply({ error: "the broker has too many open files" }, 503);
    }) as Reply;
  }
}

/** Answers the query `may`, from the rules that the broker has in force. Nothing is audited. */
function mayDo(access: Access, body: string): boolean {
  try {
    const { operation, type, name }: Need = JSON.parse(body);
    if (!Object.hasOwn(resourceCodes, type)) return false;
    // These two rights on the cluster cover all topics.
    if (type === "topic" && ["Create", "Delete"].includes(operation) && access.sees("cluster", CLUSTER, operation)) {
      return true;
    }
    return name === undefined ? access.holdsOnAnyTopic(operation) : access.sees(type, `${name}`, operation);
  } catch {
    return false;
  }
}

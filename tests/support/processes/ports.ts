/**
 * Loopback ports for servers that a test starts later, or restarts.
 *
 * Invariant: test files that run at the same time, in one run or in several, never get the same port. Each file owns
 * the ports that end in the same two digits, and holds that claim by listening on the lowest of them.
 */

const FIRST_PORT = 12_000;
/** Apache Kafka also listens 10,000 ports higher, which must stay below the ephemeral port range. */
const PORT_COUNT = 10_000;
/** The distance between the ports of a broker's workers. */
const STEP = 100;

const claim = claimPorts();
let offset = 0;

/** Returns a port that nobody listens on. The ports of the further `workers` of a broker are free as well. */
export function freePort(workers = 1): number {
  for (;;) {
    if (offset + workers * STEP >= PORT_COUNT) offset = 0;
    const ports = Array.from({ length: workers }, () => claim.addr.port + (offset += STEP));
    if (ports.every(isFree)) return ports[0];
  }
}

function claimPorts(): Deno.TcpListener {
  // A random start keeps a test away from clients that the previous owner of the ports left running.
  const start = Math.floor(Math.random() * STEP);
  for (let i = 0; i < STEP; i++) {
    const listener = tryListen(FIRST_PORT + (start + i) % STEP);
    if (listener !== null) return listener;
  }
  throw new Error(`the ports from ${FIRST_PORT} to ${FIRST_PORT + STEP - 1} are all in use`);
}

function isFree(port: number): boolean {
  using listener = tryListen(port);
  return listener !== null;
}

function tryListen(port: number): Deno.TcpListener | null {
  try {
    return Deno.listen({ hostname: "127.0.0.1", port });
  } catch (error) {
    if (error instanceof Deno.errors.AddrInUse) return null;
    throw error;
  }
}

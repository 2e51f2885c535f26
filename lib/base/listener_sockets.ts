/** Binds a host in both address families. A machine without IPv6 is served on IPv4 alone. */

import { isWildcard } from "./ip_address.ts";

/** A free port of one family may be taken in the other. */
const FREE_PORT_ATTEMPTS = 10;

/**
 * Returns listening sockets that share one port. `localhost` means both loopback addresses, and each wildcard means all
 * addresses of both families, as in Java.
 * @throws {Deno.errors.AddrInUse} or another OS error, if binding fails
 */
export function listenOn(host: string, port: number, tcpBacklog?: number): Deno.TcpListener[] {
  const listen: Listen = (hostname, port) => Deno.listen({ hostname, port, tcpBacklog });
  if (isWildcard(host)) return onAllAddresses(listen, port);
  return host.toLowerCase() === "localhost" ? onLoopback(listen, port) : [listen(host, port)];
}

/** Like {@link listenOn}, for a server that binds by itself. Returns the addresses to bind. */
export function addressesToBind(host: string, port: number): Deno.NetAddr[] {
  const probes = listenOn(host, port);
  for (const probe of probes) probe.close();
  return probes.map(({ addr }) => addr);
}

type Listen = (hostname: string, port: number) => Deno.TcpListener;

function onLoopback(listen: Listen, port: number): Deno.TcpListener[] {
  for (let attempt = 1;; attempt++) {
    const first = listen("127.0.0.1", port);
    try {
      return [first, listen("::1", first.addr.port)];
    } catch (error) {
      if (!(error instanceof Deno.errors.AddrInUse)) return [first];
      // Some clients of localhost would reach the other program.
      first.close();
      if (port !== 0 || attempt === FREE_PORT_ATTEMPTS) throw error;
    }
  }
}

function onAllAddresses(listen: Listen, port: number): Deno.TcpListener[] {
  // The last step cannot tell whether the first socket or another program has the port in IPv4.
  if (port !== 0) listen("0.0.0.0", port).close();
  let first: Deno.TcpListener;
  try {
    first = listen("::", port);
  } catch (error) {
    if (error instanceof Deno.errors.AddrInUse) throw error;
    return [listen("0.0.0.0", port)];
  }
  try {
    return [first, listen("0.0.0.0", first.addr.port)];
  } catch {
    // On most systems, the first socket covers IPv4 too.
    return [first];
  }
}

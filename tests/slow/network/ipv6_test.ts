/** A broker on a machine with two address families. */

import assert from "node:assert/strict";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { listenOn } from "../../../lib/base/listener_sockets.ts";
import { serveHttp } from "../../../lib/base/observability/http_server.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { WireBroker, WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { hasOpenssl, Pki } from "../../support/security/pki.ts";

function hasIpv6(): boolean {
  try {
    Deno.listen({ hostname: "::1", port: 0 }).close();
    return true;
  } catch {
    return false;
  }
}

const ignore = !isAvailable("IPv6 on the loopback interface", hasIpv6());

Deno.test("Listeners on localhost and on an empty host accept both IPv4 and IPv6", { ignore }, async () => {
  const usual = BrokerConfig.of().get("listeners")[0].replace("9092", "0");
  await using wire = await WireBroker.start({ listeners: [usual, "ALL://:0"] });
  for (const [at, { port }] of wire.broker.listeners.entries()) {
    for (const hostname of ["127.0.0.1", "::1"]) {
      using client = await RawClient.connect(port, { hostname });
      await new WireClient(client).createTopic(`t-${at}-${hostname.length}`);
    }
  }
  using other = Deno.listen({ hostname: "::1", port: 0 });
  assert.throws(() => listenOn("localhost", other.addr.port), Deno.errors.AddrInUse);
});

/** Starts a broker and a controller on `$ALL`, and prints each port and address that accepts connections. */
const SCRIPT = `
  ip link set lo up
  "$@" broker --data data --workers 2 --listen "$ALL:9092" --listen "SSL=$ALL:9093" --advertise localhost:9092 \\
    --health-listen "$ALL:9980" --console-listen "$ALL:9080" --registry-listen "$ALL:8081" --log-level debug \\
    --set ssl.keystore.location=broker.pem --set log.dir.ballast.bytes=65536 >broker.log 2>&1 &
  until grep -qs "broker started" broker.log; do kill -0 $! || { cat broker.log; exit 1; }; sleep 0.1; done
  "$@" controller --data data --health-listen "$ALL:9981" >controller.log 2>&1 &
  until grep -qs "controller started" controller.log; do kill -0 $! || { cat controller.log; exit 1; }; sleep 0.1; done
  for port in $PORTS; do
    for host in 127.0.0.1 ::1; do (: <>/dev/tcp/$host/$port) 2>/dev/null && echo "$port $host"; done
  done
  for try in {1..300}; do grep -q '"client":"127.0.0.1"' broker.log && break; sleep 0.1; done`;
const PORTS = [9092, 9093, 9192, 9193, 9980, 9080, 8081, 9981];
const UNSHARE = ["--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
const lacksNamespaces = ignore || !hasOpenssl() ||
  !isAvailable("a network namespace (iproute2)", succeeds("unshare", ...UNSHARE, "ip", "link", "set", "lo", "up"));

const machines = [
  { title: "has both families", all: "0.0.0.0", sysctl: "bindv6only=0", hosts: ["127.0.0.1", "::1"] },
  { title: "keeps IPv6 sockets from IPv4", all: "0.0.0.0", sysctl: "bindv6only=1", hosts: ["127.0.0.1", "::1"] },
  { title: "has IPv6 disabled", all: "[::]", sysctl: "conf/all/disable_ipv6=1", hosts: ["127.0.0.1"] },
];
for (const { title, all, sysctl, hosts } of machines) {
  Deno.test(`Every port on ${all} serves all addresses of a machine that ${title}`, {
    ignore: lacksNamespaces,
  }, async () => {
    using pki = new Pki();
    const [path, value] = sysctl.split("=");
    const script = `echo ${value} >/proc/sys/net/ipv6/${path}\n${SCRIPT}`;
    const { stdout, stderr } = await new Deno.Command("unshare", {
      args: [...UNSHARE, "bash", "-c", script, "bash", Deno.execPath(), ...denoArguments()],
      cwd: pki.folder,
      env: { ALL: all, PORTS: PORTS.join(" ") },
    }).output();
    const expected = PORTS.flatMap((port) => hosts.map((host) => `${port} ${host}\n`)).join("");
    assert.equal(new TextDecoder().decode(stdout), expected, new TextDecoder().decode(stderr));
    assert.match(pki.read("broker.log"), /"client":"127\.0\.0\.1"/);
    assert.doesNotMatch(pki.read("broker.log"), /::ffff:/);
  });
}

Deno.test("An HTTP server on all addresses knows an IPv4 client by its IPv4 address", { ignore }, async () => {
  const server = serveHttp({
    name: "a test",
    clock: systemClock,
    hostname: "0.0.0.0",
    port: 0,
    maxConnections: () => 8,
    reportLimit() {},
    answer: (_request, clientHost) => Promise.resolve(new Response(clientHost)),
    onError: () => Response.error(),
  });
  await using _ = { [Symbol.asyncDispose]: () => server.close(0) };
  const seenFrom = async (host: string) => await (await fetch(`http://${host}:${server.port}`)).text();
  assert.deepEqual([await seenFrom("127.0.0.1"), await seenFrom("[::1]")], ["127.0.0.1", "::1"]);
});

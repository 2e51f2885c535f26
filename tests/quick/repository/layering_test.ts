/**
 * The rules of the code base as a whole: which layer may import which, and what may touch the machine.
 * The tables here are the one place where these rules stand.
 */

import assert from "node:assert/strict";
import { isSettingVariable } from "../../../cli/broker_settings.ts";
import { codeOnly, importsOf, readSource, sourceFiles } from "../../support/source/source_files.ts";

/**
 * The entries of a folder, from the ground up: each imports only from the entries before it. Entries that share a string
 * do not import each other. "." stands for the other files directly in the folder.
 */
const layers: Record<string, readonly string[]> = {
  "": ["deno.json", "lib", "cli", "main.ts"],
  "lib": [
    "deno_internals",
    "partition_state.ts base",
    "protocol config",
    "volume",
    "storage network",
    "security",
    "operations",
    "cluster coordinator registry",
    "backup",
    "broker kubernetes",
    "admin",
    "test_broker",
  ],
  "lib/test_broker": ["calls.ts messages.ts waiting.ts", "brokers faults fixtures", "clients", "."],
  "lib/base": [".", "async observability"],
  "lib/protocol": [". records", "messages"],
  "lib/volume": ["layout.ts", "disk", ".", "state isolation"],
  "lib/storage": [
    "commit_barrier.ts remote",
    "journal segment",
    "side_files wal",
    "log",
    "repair",
    "takeover compaction",
    "erasure image",
    "inspection .",
  ],
  "lib/network": [".", "server", "client"],
  "lib/security": ["sasl tls", "authentication authorization quotas", "."],
  "lib/cluster": ["lease", ". membership", "topics", "controller"],
  "lib/backup": ["settings", "repository snapshots", "increments", ".", "standby"],
  "lib/coordinator": [".", "groups transactions"],
  "lib/broker": [
    "partitions",
    "shards workers",
    "schemas shares",
    "metrics",
    "backup health",
    "operations",
    "handlers",
    ".",
  ],
  "lib/broker/partitions": [".", "fetch folders maintenance wal", "leadership", "clients"],
  "lib/broker/backup": ["snapshots", "increments", "."],
  "lib/coordinator/groups": ["classic regex", "membership", "consumer share streams", "."],
  "lib/broker/handlers": [
    "shared",
    "acls authentication backup cluster configs groups metrics partitions schemas shares topics transactions",
    ".",
  ],
  "lib/kubernetes": [".", "operator"],
  "lib/admin": [". check_volume http operations", "schemas", "import_kafka records", "console"],
  "lib/admin/import_kafka": [".", "from_cluster from_folders"],
  "lib/registry": ["formats", "."],
};

/** The console's pages run in a browser. Outside their folder, they import only the types of these files. */
const pages = "lib/admin/console/web";
const typesForPages = [
  "lib/admin/console/api.ts",
  "lib/admin/console/recovery_api.ts",
  "lib/security/authorization/acl.ts",
];

/** The packages that may be imported, and by whom. */
const packages: Record<string, readonly string[]> = {
  "@commander-js/extra-typings": ["cli"],
  "@kubernetes/client-node": ["lib/kubernetes"],
  "@aws-sdk/credential-provider-node": ["lib/storage/remote"],
  "@aws-sdk/nested-clients/sts": ["lib/storage/remote"],
  "@smithy/core/config": ["lib/storage/remote"],
  "@smithy/fetch-http-handler": ["lib/storage/remote"],
  "aws4fetch": ["lib/storage/remote"],
  "@bufbuild/protobuf": ["lib/registry/formats/protobuf"],
  "@bufbuild/protobuf/reflect": ["lib/registry/formats/protobuf"],
  "@bufbuild/protobuf/txtpb": ["lib/registry/formats/protobuf"],
  "@bufbuild/protobuf/wire": ["lib/base/observability", "lib/registry/formats/protobuf"],
  "@bufbuild/protobuf/wkt": ["lib/registry/formats/protobuf"],
  "@cfworker/json-schema": ["lib/registry/formats/json"],
  "ajv/*.json": ["lib/registry/formats/json"],
  "ajv-draft-04/*.json": ["lib/registry/formats/json"],
  "@exodus/bytes/encoding-lite.js": ["lib/base"],
  "csv-parse/sync": ["cli/admin"],
  "diff": ["lib/admin/schemas"],
  "jks-js": ["lib/security/tls"],
  "jose": ["lib/security/authentication"],
  "jsep": ["lib/admin/records"],
  "node-forge": ["lib/security/tls"],
  "preact": [pages],
  "preact/hooks": [pages],
  "preact/package.json": ["lib/admin/console"],
  "re2js": ["lib/coordinator/groups/regex"],
  "snappyjs": ["lib/protocol/records"],
  "sucrase": ["lib/admin/console"],
  "uplot": [pages],
  "uplot/package.json": ["lib/admin/console"],
  "yaml": ["cli"],
  "zod": [
    "lib/storage",
    "lib/volume/state",
    "lib/security",
    "lib/cluster",
    "lib/backup",
    "lib/registry",
    "lib/operations",
    "lib/broker/operations",
    "lib/broker/handlers",
    "lib/broker/partitions",
    "lib/broker/shards",
    "lib/kubernetes",
    "lib/admin/console/server",
    "lib/admin/import_kafka",
    "lib/test_broker",
  ],
  "node:async_hooks": ["lib/base"],
  "node:buffer": ["lib", "cli"],
  "node:crypto": [
    "lib/admin/schemas",
    "lib/registry",
    "lib/network",
    "lib/backup",
    "lib/broker/backup",
    "lib/broker/operations",
    "lib/cluster/topics",
    "lib/storage",
    "lib/security",
    "lib/kubernetes",
  ],
  "node:events": ["lib/network", "lib/security/tls"],
  "node:fs": ["cli", "lib/test_broker", "lib/volume/disk"],
  "node:fs/promises": ["lib/volume/disk"],
  "zod/v4/core": ["lib/test_broker"],
  "node:http": ["lib/base/observability"],
  "node:https": ["lib/kubernetes"],
  "node:net": ["lib/deno_internals", "lib/network", "lib/security/tls"],
  "node:os": ["lib/volume/disk"],
  "node:path": ["lib", "cli"],
  "node:process": ["lib/storage/remote", "lib/base/observability", "lib/kubernetes", "lib/volume/disk"],
  "node:readline": ["cli/test_broker"],
  "node:stream": ["cli/test_broker", "lib/base/observability", "lib/network", "lib/security/tls"],
  "node:tls": ["lib/base/observability", "lib/deno_internals", "lib/network", "lib/security/tls"],
  "node:url": ["lib", "cli"],
  "node:v8": ["lib/base"],
  "node:vm": ["lib/registry"],
  "node:zlib": ["lib/backup", "lib/volume/disk", "lib/protocol/records", "lib/network/client"],
};

/** Packages of deno.json that only tests import; they are not in the executable. */
const testPackages = ["axe-core", "playwright-core", "hash-wasm", "kafkajs"];

/** Where the machine, the time and chance may be asked directly; everything else is handed a Disk, a Clock, a Random. */
const machineFiles = [
  /^lib\/base\/(clock\.ts|listener_sockets\.ts|observability\/)/,
  /^lib\/volume\/disk\//,
  /^lib\/deno_internals\/tls_socket\.ts$/,
  /^lib\/network\/(server|client)\/(connection|listener|transport)\w*\.ts$/,
  /^lib\/security\/tls\/(listener_with_tls|client_tls)\.ts$/,
  /^lib\/kubernetes\//,
  /^lib\/storage\/remote\/s3_store\.ts$/,
  /^lib\/admin\/(operations|console)\//,
  /^lib\/test_broker\/brokers\/(brokers|scratch_disk|settings)\.ts$/,
  /^cli\//,
];
const machineUse =
  /\bDeno\.|\bDate\.now\b|\bnew Date\(\)|\bMath\.random\b|\bperformance\.|\b(set|clear)(Timeout|Interval)\b|\brandomUUID\b|\bgetRandomValues\b/;

const code = ["lib", "cli"].flatMap(sourceFiles);

function mayImport(path: string, target: string): boolean {
  if (path.startsWith(pages)) return target.startsWith(pages) || typesForPages.includes(target);
  // A migration uses the present code, and is called from the step of storage that meets the old files.
  const both = [path, target];
  if (both.every((one) => one.startsWith("lib/storage/")) && both.some((one) => one.includes("/migrations/"))) {
    return true;
  }
  const from = path.split("/");
  const to = target.split("/");
  const depth = from.findIndex((name, at) => name !== to[at]);
  const order = layers[from.slice(0, depth).join("/")]?.map((layer) => layer.split(" "));
  if (order === undefined) return true;
  const entries = [from[depth], to[depth]].map((name) =>
    name.includes(".") && !order.flat().includes(name) ? "." : name
  );
  const [own, other] = entries.map((entry) => order.findIndex((layer) => layer.includes(entry)));
  return other >= 0 && (other < own || entries[0] === entries[1]);
}

Deno.test("Imports go from the upper layers to the lower", () => {
  const wrong = code.flatMap((path) =>
    importsOf(path, readSource(path)).filter(({ target, isFile }) => isFile && !mayImport(path, target))
      .map(({ target }) => `${path} imports ${target}`)
  );
  assert.deepEqual(wrong, []);
});

Deno.test("mayImport() rejects imports from higher, sibling and unlisted layers", () => {
  for (
    const target of [
      "cli/exit.ts",
      "lib/broker/a.ts",
      "lib/storage/a.ts",
      "lib/network/a.ts",
      "lib/new/a.ts",
      "lib/a.ts",
    ]
  ) {
    assert.ok(!mayImport("lib/storage/log/a.ts", target), target);
  }
});

Deno.test("The source files have no import cycle", () => {
  const imports = new Map(
    code.map((
      path,
    ) => [
      path,
      importsOf(path, readSource(path)).filter((one) => one.isFile).map((one) => one.target),
    ]),
  );
  const done = new Set<string>();
  const visit = (path: string, above: readonly string[]) => {
    assert.ok(!above.includes(path), `cycle: ${[...above.slice(above.indexOf(path)), path].join(" → ")}`);
    if (done.has(path)) return;
    for (const target of imports.get(path) ?? []) visit(target, [...above, path]);
    done.add(path);
  };
  for (const path of code) visit(path, []);
});

Deno.test("Packages are imported only in their allowed folders, and each package in deno.json is listed and used", () => {
  const wrong: string[] = [];
  for (const path of code) {
    for (const { target, isFile } of importsOf(path, readSource(path))) {
      const importers = packages[target] ?? packages[target.replace(/\/.*\.json$/, "/*.json")];
      if (!isFile && !importers?.some((folder) => path.startsWith(`${folder}/`))) {
        wrong.push(`${path} imports ${target}`);
      }
    }
  }
  assert.deepEqual(wrong, []);
  const declared = Object.keys(JSON.parse(readSource("deno.json")).imports);
  const packageOf = (target: string) => /^(@[^/]+\/)?[^/]*/.exec(target)![0];
  const known = [...Object.keys(packages).map(packageOf), ...testPackages, "commander"];
  assert.deepEqual(declared.filter((name) => !known.includes(name)), []);
  const used = [...code, ...sourceFiles("tests")].flatMap((path) =>
    importsOf(path, readSource(path)).map((one) => packageOf(one.target))
  );
  assert.deepEqual(declared.filter((name) => !used.includes(name) && name !== "commander"), []);
});

Deno.test("Only the listed platform files use the operating system, the clock or randomness directly", () => {
  const wrong: string[] = [];
  for (const path of code) {
    if (machineFiles.some((pattern) => pattern.test(path))) continue;
    codeOnly(readSource(path)).split("\n").forEach((line, at) => {
      if (machineUse.test(line)) wrong.push(`${path}:${at + 1}: ${line.trim()}`);
    });
  }
  assert.deepEqual(wrong, []);
});

Deno.test("Only lib/deno_internals uses Deno's private parts, and each of its files has a test", () => {
  const privateUse = /"_handle"|Deno, "internal"|Deno\.internal|\._[a-z]|Symbol\.species|getOwnPropertySymbols/;
  const users = code.filter((path) => privateUse.test(readSource(path)));
  assert.deepEqual(users, sourceFiles("lib/deno_internals"));
  const tests = users.map((path) => path.replace("lib/", "tests/quick/").replace(".ts", "_test.ts"));
  assert.deepEqual(sourceFiles("tests/quick/deno_internals"), tests);
});

Deno.test("Every exported value is used by the product and imported somewhere", () => {
  const wordsOf = (path: string) => codeOnly(readSource(path)).match(/\w+/g) ?? [];
  const product = [...code, "main.ts"].map(wordsOf);
  const others = ["tests", "bench", "deploy/build"].flatMap(sourceFiles).map(wordsOf);
  const uses = Map.groupBy(product.flat(), (word) => word);
  const files = Map.groupBy([...product, ...others].flatMap((words) => [...new Set(words)]), (word) => word);
  const wrong: string[] = [];
  // The conformance tests import every message by reflection.
  for (const path of code.filter((path) => !path.startsWith("lib/protocol/messages/"))) {
    for (const [, name] of readSource(path).matchAll(/^export (?:async )?(?:function\*?|class|const) (\w+)/gm)) {
      if (uses.get(name)?.length === 1) wrong.push(`${path}: ${name} is not used by the product`);
      else if (files.get(name)?.length === 1) wrong.push(`${path}: ${name} is not imported`);
    }
  }
  assert.deepEqual(wrong, []);
});

Deno.test("Source files are named in snake_case, and none consists only of re-exports", () => {
  for (const path of code) {
    assert.match(path.split("/").at(-1)!, /^[a-z0-9_]+\.tsx?$/);
    const statements = codeOnly(readSource(path)).split("\n").filter((line) => line.trim() !== "");
    const isBarrel = statements.length > 0 &&
      statements.every((line) => /^export\s+(\*|\{|type)/.test(line) && line.includes("from"));
    assert.ok(!isBarrel, `${path} only passes on what others export`);
  }
});

Deno.test("zod is imported as a namespace: its export z keeps all its locales in every broker's memory", () => {
  assert.deepEqual(code.filter((path) => /^import \{.*\bz\b.*"zod"/m.test(readSource(path))), []);
});

Deno.test("No KAAS_* variable of the tests is parsed as a broker setting", () => {
  const variables = [".ci/run", ...sourceFiles("tests")].flatMap((path) =>
    [...readSource(path).matchAll(/(?:^export |env\.(?:get|has)\(")(KAAS_\w+)/gm)].map(([, name]) => name)
  );
  assert.ok(variables.includes("KAAS_TEST_CLIENTS"));
  assert.deepEqual(variables.filter(isSettingVariable), []);
});

Deno.test("Only layout.ts hard-codes paths on the volume, so that each path has a backup rule", () => {
  const spelledOut = /["`/]__cluster\b(?!\\)|@kaas\b|(clusterFolder(Of\(.*\))?|CLUSTER_FOLDER)\}\/[a-z]/;
  const wrong = code.filter((path) => path !== "lib/volume/layout.ts").flatMap((path) =>
    readSource(path).split("\n").filter((line) => !/^\s*(\/?\*|\/\/)/.test(line) && spelledOut.test(line))
  );
  assert.deepEqual(wrong, []);
});

Deno.test("The source has no TODO, FIXME, XXX or HACK marker", () => {
  const wrong: string[] = [];
  for (const path of [...code, "main.ts"]) {
    readSource(path).split("\n").forEach((line, at) => {
      if (/\b(TODO|FIXME|XXX|HACK)\b/.test(line)) wrong.push(`${path}:${at + 1}: ${line.trim()}`);
    });
  }
  assert.deepEqual(wrong, []);
});

Deno.test("No file names a ticket, a package registry's host or a path of one machine", () => {
  const hosts = ["registry.npm" + "js", "py" + "pi.org", "repo1.ma" + "ven", "proxy.gol" + "ang", "deb.deb" + "ian"];
  const tickets = /\b(KAFKA-\d{2,}|gh #\d+|issues? #?\d+\b)/i;
  const wrong: string[] = [];
  for (const path of [...code, ...["tests", "bench"].flatMap(sourceFiles), "main.ts", "deno.json", "deno.lock"]) {
    readSource(path).split("\n").forEach((line, at) => {
      const named = hosts.some((host) => line.includes(host)) || /(^|[^\w.])\/(root|work|home)\//.test(line);
      if (path !== "tests/quick/repository/layering_test.ts" && (named || tickets.test(line))) {
        wrong.push(`${path}:${at + 1}: ${line.trim()}`);
      }
    });
  }
  assert.deepEqual(wrong, []);
});

Deno.test("codeOnly() strips comments, strings and regular expressions, and keeps line numbers", () => {
  const text =
    "a; // Deno.x\n\"Deno.y\"; 'Deno.z'; /* Deno.\n w */ `Deno.t ${Deno.real(`${1}`)} Deno.u`; f(/Deno.v/); b = {Deno: 1};";
  const found = codeOnly(text);
  assert.equal(found.split("\n").length, text.split("\n").length);
  assert.deepEqual(found.match(/Deno\.\w+/g), ["Deno.real"]);
});

/** An empty folder is a fresh start, unless a volume belongs there. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { requireMounted } from "../../../cli/volume/mounts.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { admin } from "../../support/processes/admin.ts";
import { startBroker } from "../../support/processes/broker_process.ts";
import { mayMount, mountSmallVolume, unmountSmallVolume } from "../../support/volumes/small_volume.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("A broker creates no second cluster where its volume was, but starts afresh on a removed folder", {
  ignore: !await mayMount(),
}, async () => {
  using home = temporaryFolder();
  const volume = `${home.path}/volume`;
  const serve = async (settings = {}) => {
    const environment = { XDG_STATE_HOME: home.path };
    const all = { "log.dir.ballast.bytes": "0", ...settings };
    const broker = await startBroker({ dataFolder: `${volume}/kaas`, environment, settings: all });
    await admin("topics create once", broker).finally(() => broker.terminate());
  };
  await mountSmallVolume(volume, 256 * 1024 * 1024);
  try {
    await serve();
    Deno.removeSync(`${volume}/kaas`, { recursive: true });
    await serve();
  } finally {
    unmountSmallVolume(volume);
  }
  await assert.rejects(serve(), /the volume at \S+volume is not mounted/);
  assert.deepEqual(readdirSync(volume), []);
  await serve({ "cluster.create.enable": "true" });
  await assert.rejects(serve(), /already exists/);
  Deno.removeSync(`${volume}/kaas`, { recursive: true });
  await serve();
});

Deno.test("A machine that has never served the volume knows its mount point from /etc/fstab", async () => {
  using temporary = temporaryFolder();
  const base = Deno.realPathSync(temporary.path);
  const check = (folder, table) =>
    requireMounted({
      environment: {},
      deviceOf: (path) => Deno.stat(path).then(({ dev }) => dev, () => null),
      mountTable: table,
    }, BrokerConfig.of({ "log.dir": `${base}/${folder}` }));
  const line = `nas:/export ${base}/my\\040volume nfs4 defaults 0 0`;
  await assert.rejects(check("my volume/kaas", `# volumes\n${line}\n`), /is not mounted/);
  await check("my volume-2", line);
  await check("my volume", `# ${line}`);
});

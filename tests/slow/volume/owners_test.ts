/** Commands and brokers on volumes as they really are: with owners, modes, and entries of the storage system. */

import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { batchOf, fetchedValues, WireBroker } from "../../support/brokers/wire_broker.ts";
import { kaasCommand } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

const BROKER = 65534;
/** Runs a program that may write everywhere, but not give files away, like another member of the volume's group. */
const WITHOUT_CHOWN = ["setpriv", "--bounding-set=-chown"] as const;
const ignore = !isAvailable("root, with setpriv", succeeds(...WITHOUT_CHOWN, "true"));

function pathsIn(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).map((name) => `${folder}/${name}`).sort();
}

Deno.test(
  "An admin command run by another OS user preserves file owners and modes, or fails without changes",
  { ignore },
  () =>
    withFolder(async (folder) => {
      const data = `${folder}/data`;
      const password = `${folder}/password`;
      const users = `${data}/__cluster/credentials.json`;
      Deno.mkdirSync(data);
      Deno.chownSync(data, BROKER, BROKER);
      Deno.writeTextFileSync(password, "secret");
      const words = (line: string) => ["admin", ...line.split(" "), "--data", data];
      assert.equal((await run(words(`users create one --password-file ${password}`))).err, "");
      Deno.chmodSync(users, 0o640);
      for (const line of [`users create two --password-file ${password}`, "acls allow two --topic t --read"]) {
        assert.equal((await run(words(line))).err, "");
      }
      assert.deepEqual(pathsIn(data).filter((path) => Deno.statSync(path).uid !== BROKER), []);
      assert.equal(Deno.statSync(users).mode! & 0o777, 0o640);

      const before = [pathsIn(data), Deno.readTextFileSync(users)];
      const [program, ...args] = [...WITHOUT_CHOWN, ...kaasCommand().slice(0, -1), ...words("users delete two")];
      const { code, stderr } = await new Deno.Command(program, { args }).output();
      assert.match(`${code} ${new TextDecoder().decode(stderr)}`, /^1 .*user 65534 .*run this command as that user/s);
      assert.deepEqual([pathsIn(data), Deno.readTextFileSync(users)], before);
      assert.ok(succeeds(args[1], ...args.slice(2)), "root may, within the permissions of the executable");
      assert.equal(Deno.statSync(users).uid, BROKER);
    }),
);

Deno.test("No file is world-accessible, and entries created by storage systems are ignored", async () => {
  await using wire = await WireBroker.start();
  const data = wire.folder;
  await wire.createTopic("t");
  await wire.append("t", batchOf(["kept"]));
  const planted: string[] = [];
  await wire.restart(async () => {
    assert.deepEqual(pathsIn(data).filter((path) => Deno.statSync(path).mode! & 0o007), []);
    for (const folder of [data, ...pathsIn(data).filter((path) => Deno.statSync(path).isDirectory)]) {
      for (const name of [".snapshot", "lost+found", "@eaDir", ".zfs"]) planted.push(`${folder}/${name}/0`);
    }
    for (const path of planted) Deno.mkdirSync(path, { recursive: true });
    for (const line of ["repair", "acls allow a --topic t --read"]) {
      const { code, out, err } = await run(["admin", ...line.split(" "), "--data", data]);
      assert.deepEqual([code, err], [0, ""], out);
    }
  });
  await wire.opened("t");
  assert.deepEqual(fetchedValues((await wire.fetch("t", 0)).records), ["kept"]);
  assert.equal(wire.broker.topicCount, 1);
  await assert.rejects(wire.createTopic(".snapshot"));
  // The restart has removed the claims of the first session. Entries in those folders must not have prevented that.
  const oldClaims = ["brokers/0.json.1", "controller.lease.1"].map((name) => `${data}/__cluster/${name}/`);
  assert.deepEqual(
    planted.filter((path) => !existsSync(path)),
    planted.filter((path) => oldClaims.some((claim) => path.startsWith(claim))),
  );
  Deno.mkdirSync(`${data}/+/@eaDir/0`, { recursive: true });
  await realDisk.remove(`${data}/+`);
});

/** Brokers and commands without root's rights, in a data folder that other users and programs use too. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { kaasCommand, startBroker } from "../../support/processes/broker_process.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { withFolder } from "../../support/volumes/temporary_folder.ts";

/** Runs a program for which the modes of files count, as for an ordinary user. */
const wrapper = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] as const;
const ignore = !isAvailable("root, with setpriv", Deno.uid() === 0 && succeeds(...wrapper, "true"));

const PLANT = `mkdir -p others && cd others
  mkdir -p postgres listed/1 entered years/2024 alike/0 git "$(printf 'latin\\351')"
  touch postgres/a secret notes.txt git/origin.remote alike/0/00000001-00000000000000000000.log
  mkfifo pipe; python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("socket")'
  ln -s nowhere dangling; ln -s loop loop; ln -s . self; ln -s postgres/a denied; ln -s /dev/null null
  chown -hR 65534 .; chmod 700 postgres listed/1 secret; chmod 711 entered; mv * ..; cd ..; rmdir others`;
const LIST = "find . -uid 65534 -printf '%p %T@\\n' | sort";

function shell(folder: string, script: string): string {
  return execFileSync("sh", ["-ec", script], { cwd: folder, encoding: "latin1" });
}

/** Returns the exit code and the output of a command. */
async function kaas(line: string): Promise<string> {
  const [program, ...args] = [...wrapper, ...kaasCommand().slice(0, -1), ...line.split(" ")];
  const { code, stdout, stderr } = await new Deno.Command(program, { args, stdin: "null" }).output();
  return `${code} ${new TextDecoder().decode(stdout)}${new TextDecoder().decode(stderr)}`;
}

Deno.test(
  "Other users' files in a data folder stop no operation, and stay as they are",
  { ignore },
  () =>
    withFolder(async (root) => {
      const [dataFolder, other, restored, standby] = ["data", "other", "restored", "standby"].map((name) =>
        `${root}/${name}`
      );
      const folders = [dataFolder, other, restored, standby];
      for (const folder of folders) shell(root, `mkdir ${folder}; cd ${folder}; ${PLANT}`);
      const before = folders.map((folder) => shell(folder, LIST));
      const url = `file://${root}/backups`;
      Deno.mkdirSync(`${root}/backups`);

      const broker = await startBroker({
        dataFolder,
        otherFolders: [other],
        wrapper,
        settings: { "backup.url": url, "backup.sweep.interval.ms": "100" },
      });
      try {
        for (const line of ["topics create t --partitions 2", "topics create gone", "topics delete gone --yes"]) {
          await admin(line, broker);
        }
        for (const name of ["postgres", "alike", "pipe", "dangling", "loop", "denied", "null"]) {
          assert.match((await tryAdmin(`topics create ${name}`, broker)).err, /is not a valid topic/);
        }
        for (const line of ["snapshots create s", "backup run", "backup verify", "health"]) {
          await admin(line, broker);
        }
        assert.equal(await broker.terminate(), 0);
        const problems = broker.logs().split("\n").filter((line) => /"level":"(warn|error)"/.test(line));
        assert.deepEqual(problems.filter((line) => !line.includes("folder ignored")), []);
      } finally {
        await broker.stop();
      }

      for (
        const line of [
          `repair --data ${dataFolder}`,
          `free-space --yes --data ${dataFolder}`,
          `partitions --data ${dataFolder}`,
          `inspect-partition t/0 --verify --data ${dataFolder}`,
          `standby ${url} --once --data ${standby}`,
          `restore ${url} --yes --data ${restored}`,
        ]
      ) assert.match(await kaas(line), /^0 /, line);
      assert.deepEqual(folders.map((folder) => shell(folder, LIST)), before);

      shell(dataFolder, "chown 65534 t; chmod 700 t");
      for (const line of [`broker --listen localhost:0 --data ${dataFolder}`, `repair --data ${dataFolder}`]) {
        assert.match(await kaas(line), /^1 .*\/t\/.*permission/s, "a topic that cannot be read is not passed over");
      }
    }),
);

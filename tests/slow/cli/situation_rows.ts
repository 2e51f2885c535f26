/** A row for each change of the console, and the steps that the tests of situations take with it. */

import assert from "node:assert/strict";
import { orders } from "../../clients/console/served.ts";
import { aclOf } from "../../support/clients/loose_client.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { openTransaction } from "./somebody_else.ts";

export const all = (topic) => ({ topic, partition: null });
export const write = (topic) => ["produce", { topic, partition: 0, key: null, value: "order-1", headers: [] }];
export const creation = (topic) => ["createTopic", { topic, partitions: 2, settings: {} }];
export const retention = (name, value) => ({ kind: "topic", name, setting: "retention.ms", value });
export const shift = (name, by) => ({ group: name, partitions: [all(name)], to: { kind: "shift", by } });
export const quota = (user, value) => ({ holder: { user }, quota: "producer_byte_rate", value });
export const aclFor = (name) => aclOf({ principal: "User:bob", type: "topic", name, operation: "Read" });
export const password = (user, isNew) => ({ user, password: "p", isNew });

const OF_TOPICS = ["recreated", "undeleted", "restored", "deleted", "grown"];
const PREPARED = ["", "0:0:order-0", "0:1:order-1", "0:2:order-2"];

async function deletedTopic(site, topic) {
  await site.admin(`topics clone ${topic} ${topic}-gone`);
  await site.admin(`topics delete ${topic}-gone --yes`);
  const { topicId } = (await site.call("deletedTopics")).body.find(({ name }) => name === `${topic}-gone`);
  return { topic: `${topic}-gone`, topicId };
}

/**
 * `input` also prepares what only this change needs. `meets` has the situations that always stop the change. `leaves`
 * returns what differs for clients once it has run as previewed. `foresees` is the refusal of its preview on one broker.
 */
export const ROWS = {
  createTopic: { input: (t) => creation(`${t}-new`)[1], meets: ["created"] },
  addPartitions: { input: (topic) => ({ topic, partitions: 5 }), meets: OF_TOPICS, leaves: () => ({ partitions: 5 }) },
  deleteTopic: {
    input: (topic) => ({ topic }),
    command: (t) => `topics delete ${t}`,
    meets: OF_TOPICS,
    leaves: () => ({ records: [""], partitions: undefined, retention: undefined, offsets: [] }),
  },
  deleteRecords: {
    input: (t) => ({ cuts: [{ ...all(t), offset: -1 }] }),
    command: (t) => `delete-records --topic ${t} --before-offset end`,
    meets: OF_TOPICS,
    leaves: ({ records }) => ({ records: records.filter((one) => !/^0:[0-2]:/.test(one)) }),
  },
  eraseRecords: {
    input: (t) => ({ targets: [all(t)], search: { filter: "order-1", filterIn: "key" } }),
    command: (t) => `erase ${t} --filter offset==1`,
    meets: OF_TOPICS,
    leaves: ({ records }) => ({ records: records.filter((one) => one !== "0:1:order-1") }),
  },
  alterSetting: {
    input: (t) => retention(t, "7"),
    command: (t) => `topics alter ${t} --config retention.ms=7`,
    meets: [...OF_TOPICS, "written", "set"],
    // Retention works in the background.
    leaves: (_, { records }) => ({ retention: "7", records }),
  },
  produce: {
    input: (t) => write(t)[1],
    meets: OF_TOPICS,
    leaves: ({ records }) => ({ records: [...records, "0:3:"].sort() }),
  },
  resetOffsets: {
    input: (t) => shift(t, -1),
    meets: ["recreated", "deleted", "grown", "committed"],
    leaves: ({ offsets }) => ({ offsets: offsets.with(0, "1") }),
  },
  deleteGroup: { input: (group) => ({ group }), meets: ["committed"], leaves: () => ({ offsets: undefined }) },
  undeleteTopic: {
    input: async (t, site) => ({ ...await deletedTopic(site, t), newName: t, replaces: true }),
    meets: [...OF_TOPICS, "produced"],
    leaves: () => ({ records: PREPARED, offsets: [] }),
  },
  purgeTopic: { input: (t, site) => deletedTopic(site, t), meets: [] },
  createSnapshot: { input: (t) => ({ name: null, topics: [t] }), meets: [] },
  deleteSnapshot: { input: (snapshot) => ({ snapshot }), command: (t) => `snapshots delete ${t}`, meets: ["retaken"] },
  cloneTopic: {
    input: (t) => ({ snapshot: t, topic: t, newName: `${t}-new` }),
    meets: ["created", "retaken"],
    leaves: () => ({ clone: PREPARED }),
  },
  restoreTopic: {
    input: (t) => ({ snapshot: t, topic: t }),
    meets: [...OF_TOPICS, "produced", "retaken"],
    leaves: () => ({ records: PREPARED }),
  },
  restoreBackedUpTopic: {
    input: (t, site) => site.admin("backup run").then(() => ({ backup: null, topic: t, newName: t })),
    meets: ["recreated", "grown"],
  },
  runBackup: { input: () => ({}), meets: [] },
  verifyBackup: { input: () => ({ backup: null }), meets: [] },
  abortTransaction: {
    input: (t, site) => openTransaction(site.port, t).then(() => ({ transactionalId: t })),
    meets: [],
  },
  abortHanging: { input: (topic) => ({ topic, partition: 0, startOffset: 0 }), meets: ["recreated"] },
  setPassword: {
    input: (t, site) => site.call("setPassword", password(t, true)).then(() => password(t, false)),
    meets: ["userDeleted"],
  },
  deleteUser: {
    input: (user, site) => site.call("setPassword", password(user, true)).then(() => ({ user })),
    meets: ["userDeleted"],
  },
  alterQuota: { input: (t) => quota(t, "1MiB"), meets: ["limited"] },
  createAcls: { input: (t) => ({ acls: [aclFor(t)] }), meets: [] },
  deleteAcl: {
    input: (t, site) => site.call("createAcls", { acls: [aclFor(t)] }).then(() => aclFor(t)),
    meets: ["aclRemoved"],
  },
  drain: { input: () => ({ nodeId: 0 }), meets: [], foresees: /no other live broker can take over/ },
  cancelDrain: { input: () => ({ nodeId: 0 }), meets: [] },
  forgetBroker: { input: () => ({ nodeId: 7 }), meets: [] },
  rebalance: { input: () => ({ by: "count", release: false }), meets: ["rebalanced"] },
};

let count = 0;

/** Returns the name of a new topic with three records, of its group, and of its snapshot. */
export async function prepared(site) {
  const name = `t${++count}`;
  await site.call(...creation(name));
  await site.write(name, orders(0, 3).map((one) => ({ ...one, partition: 0 })));
  await site.admin(`groups reset-offsets ${name} --topic ${name}:0 --to-offset 2 --execute`);
  await site.call("createSnapshot", { name, topics: [name] });
  return name;
}

/** Returns the confirmation of a new preview. */
export async function previewed(site, operation, name) {
  const { status, body } = await site.call(`${operation}/preview`, await ROWS[operation].input(name, site));
  assert.equal(status, 200, body.error);
  return { id: body.id, body: { ...body.params, state: body.state } };
}

/** Sends a confirmation as a page does, until it has an outcome. */
export async function send(site, operation, { id, body }) {
  return (await site.call(operation, body, { "kaas-confirmation": id })).body ??
    await send(site, operation, { id, body });
}

export async function seenByClients(site, name) {
  const ask = async (operation, input) => (await site.call(operation, input)).body;
  const read = async (topic) =>
    (await startCommand(site.bootstrap, `consume ${topic} --uncommitted -f %p:%o:%k,`).output().catch(() => "")).split(
      ",",
    ).sort();
  const settings = await ask("settings", { kind: "topic", name });
  return {
    records: await read(name),
    clone: await read(`${name}-new`),
    partitions: (await ask("topic", { topic: name })).partitionCount,
    retention: settings.find?.(({ name }) => name === "retention.ms").value,
    offsets: (await ask("group", { group: name })).offsets?.map(({ offset }) => offset),
    snapshots: (await ask("snapshots")).map(({ id }) => id),
    lists: await Array.fromAsync(["deletedTopics", "users", "quotas", "acls"], (list) => ask(list)),
  };
}

/** The fate of a change that is made as it was previewed. Any other fate is what its refusal must say. */
export const RUNS = /^$/;

/** Checks a change's error, and what clients see of its topic and group after it. */
export function assertFate(operation, fate, error, before, after) {
  assert.match(error ?? "", fate);
  const { snapshots, lists } = after;
  assert.deepEqual(after, { ...before, snapshots, lists, ...fate === RUNS && ROWS[operation].leaves?.(before, after) });
}

/** Confirms a change, and checks its fate. Returns what clients saw before. */
export async function confirms(site, { operation, name, confirmation }, fate) {
  const before = await seenByClients(site, name);
  const { error } = await send(site, operation, confirmation);
  assertFate(operation, fate, error, before, await seenByClients(site, name));
  return before;
}

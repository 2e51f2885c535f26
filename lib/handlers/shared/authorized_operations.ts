/** Authorized operations, as the bit sets in Metadata and describe responses (KIP-430). Bit n is ACL operation n. */

/** The field's value if it was not requested. */
export const NOT_ASKED = -2147483648;

const Operation = {
  READ: 3,
  WRITE: 4,
  CREATE: 5,
  DELETE: 6,
  ALTER: 7,
  DESCRIBE: 8,
  CLUSTER_ACTION: 9,
  DESCRIBE_CONFIGS: 10,
  ALTER_CONFIGS: 11,
  IDEMPOTENT_WRITE: 12,
} as const;

type OperationName = keyof typeof Operation;

function bits(...names: OperationName[]): number {
  return names.reduce((set, name) => set | (1 << Operation[name]), 0);
}

/** All operations on a topic. */
export const ALL_TOPIC_OPERATIONS = bits(
  "READ",
  "WRITE",
  "CREATE",
  "DELETE",
  "ALTER",
  "DESCRIBE",
  "DESCRIBE_CONFIGS",
  "ALTER_CONFIGS",
);
/** All operations on the cluster. */
export const ALL_CLUSTER_OPERATIONS = bits(
  "CREATE",
  "ALTER",
  "DESCRIBE",
  "CLUSTER_ACTION",
  "DESCRIBE_CONFIGS",
  "ALTER_CONFIGS",
  "IDEMPOTENT_WRITE",
);
/** All operations on a group. */
export const ALL_GROUP_OPERATIONS = bits("READ", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS");

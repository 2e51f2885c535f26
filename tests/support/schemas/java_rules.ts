/**
 * How Confluent's Java serializers treat Protobuf. They are not in Maven Central, so tests follow their rules instead.
 */

const order = (tags: string) => `syntax = "proto3"; package shop;
  message Order { ${tags} message Created { string id = 1; } message Cancelled { string reason = 1; } }`;

/** The texts that Java sends for one file: with automatic registration, and without. */
export const JAVA_ORDERS = {
  withMap: order("map<string, string> tags = 1;"),
  withEntry: order(
    "repeated .shop.Order.TagsEntry tags = 1; " +
      "message TagsEntry { option map_entry = true; string key = 1; string value = 2; }",
  ),
};

/** Returns the name of the message that Java reads at a position. It counts the messages that the text declares. */
export function javaMessageAt(text: string, position: readonly number[]): string | undefined {
  const counts = [0];
  for (const [token, name] of text.matchAll(/\bmessage (\w+) \{|[{}]/g)) {
    if (name && `${counts}` === `${position}`) return name;
    if (token !== "}") counts.push(name ? 0 : NaN);
    else if (!Number.isNaN(counts.pop())) counts[counts.length - 1]++;
  }
}

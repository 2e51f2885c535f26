/** `kaas produce` and `kaas consume`. */

import { Command, Option } from "@commander-js/extra-typings";
import { collect, integerFrom, secondsFrom, withClusterOptions } from "../admin/cluster_options.ts";
import type { CommandContext } from "../command_context.ts";

const OTHER_LAYOUTS = ["json", "format", "whole"];

export function produceCommand(context: CommandContext) {
  const command = new Command("produce")
    .description("Write records to a topic, one for each input line.")
    .argument("<TOPIC>", "name of the topic; created if missing, where the broker allows that")
    .argument("[FILE...]", "files to read (default: standard input)")
    .option("-k, --key <KEY>", "key of the records that have none")
    .option("-H, --header <NAME=TEXT>", "a header for all records (repeatable)", collect)
    .option("-p, --partition <N>", "partition (default: by key, as the topic's records show)", integerFrom(0))
    .addOption(
      new Option("--partitioner <CLIENT>", "place all keys as this client does")
        .choices(["java", "librdkafka", "sarama"] as const).conflicts("partition"),
    )
    .addOption(
      new Option("--keep-partitions", "with --json: lines of other topics keep their partitions too")
        .conflicts(["partition", "partitioner"]),
    )
    .addOption(
      new Option("--key-field <NAME>", "each line is a JSON value, and this field of it is the key")
        .conflicts([...OTHER_LAYOUTS, "key"]),
    )
    .addOption(
      new Option("--time-field <NAME>", "each line is a JSON value, and this field of it is the timestamp")
        .conflicts(OTHER_LAYOUTS),
    )
    .addOption(new Option("-f, --format <FORMAT>", "layout of the input (default: '%v\\n')").conflicts("json"))
    .addOption(new Option("--whole", "each file is one record").conflicts(["format", "json"]))
    .addOption(new Option("--raw", "the input is not text: keep all bytes, and empty lines").conflicts("json"))
    .option("--schema <SUBJECT[:VERSION]>", "the values are JSON; encode them with this registered schema")
    .option("--key-schema <SUBJECT[:VERSION]>", "the keys are JSON; encode them with this registered schema")
    .option("--message <NAME>", "the Protobuf message of the values (default: the first)")
    .option("--avro-json", "the JSON is Avro's own, in which bytes and decimals have a character for each byte")
    .option("-Z, --tombstones", "write empty values as null")
    .option("--yes", "also write records that are past the topic's retention, or whose schema IDs cannot be checked")
    .addOption(
      new Option("-z, --compression <CODEC>", "compress the records")
        .choices(["none", "gzip", "snappy", "lz4", "zstd"] as const),
    );
  return withClusterOptions(command, "read JSON lines, as 'kaas consume --json' prints them")
    .addHelpText(
      "after",
      `
FORMAT: %k key, %v value, %h headers (a=1,b=2), %p partition, %T timestamp in ms; \\n \\r \\t \\0 \\\\ %%.
Exits with 0 only if all records were acknowledged.
  echo hello | kaas produce greetings
  kaas produce orders -f '%k %v\\n' -H source=import orders.txt
  kaas produce images --whole a.png b.png`,
    )
    .action(async (topic, files, options) => {
      const { produce } = await import("./produce.ts");
      await produce(context, topic, files, options);
    });
}

export function consumeCommand(context: CommandContext) {
  const command = new Command("consume")
    .description("Print the records of topics.")
    .argument("<TOPIC...>", "topics, or some of their partitions: orders:0,2")
    .option("--from <POSITION>", "where to begin in each partition (default: start); 'end' implies --follow")
    .addOption(new Option("--until <POSITION>", "stop before this position (default: end)").conflicts("follow"))
    .option("-F, --follow", "wait for new records")
    .addOption(
      new Option("--wait <DURATION>", "like --follow, but stop after this time").argParser(secondsFrom(0.001))
        .conflicts("until"),
    )
    .addOption(
      new Option("--filter <EXPRESSION>", "print only the records that match, as in the console")
        .conflicts(["group", "shareGroup"]),
    )
    .option("-n, --count <N>", "stop after printing N records", integerFrom(1))
    .option("-g, --group <GROUP>", "join this group, begin at its offsets if it has any, and commit what is printed")
    .addOption(new Option("-f, --format <FORMAT>", "layout of the output (default: '%v\\n')").conflicts("json"))
    .addOption(
      new Option(
        "--share-group <GROUP>",
        "consume as a member of this share group, and acknowledge the printed records",
      ).conflicts([
        "group",
        "until",
        "uncommitted",
      ]),
    )
    .addOption(
      new Option("--nested", "like --json, but print keys and values that are JSON as objects and arrays")
        .conflicts("format"),
    )
    .option("--decode", "print data with a registered schema as JSON also with --json, and fail if that is impossible")
    .addOption(
      new Option("--raw", "print exact bytes: decode nothing, and escape nothing in a terminal").conflicts("decode"),
    )
    .option("--uncommitted", "include the records of open and aborted transactions")
    .option("--fail-if-empty", "exit with 1 if there was no record");
  return withClusterOptions(command, "print each record as one line of JSON")
    .addHelpText(
      "after",
      `
POSITION: start, end, an offset (42), offsets before the end (-10), or a time: now, today, yesterday,
  '2 hours ago', 1h30m, 2026-01-31, 2026-01-31T12:00:00Z, @1769860800000. Times without a zone are local.
FORMAT: %k key, %v value, %h headers, %t topic, %p partition, %o offset, %T timestamp in ms, %d date and time,
  %K and %V sizes in bytes (-1 for null); \\n \\r \\t \\0 \\\\ %%.
EXPRESSION: key, value, headers, partition, offset, timestamp; == != < <= > >= contains && || !
  kaas consume orders --filter 'value.total > 100 && headers.source == "web"'
  kaas consume orders --from -10 --follow
  kaas consume replies --count 1 --wait 5s --fail-if-empty
  kaas consume orders --from yesterday --until today -f '%d %k %v\\n'
  kaas consume orders --json | kaas produce copy --json`,
    )
    .action(async (topics, options) => {
      const { consume } = await import("./consume.ts");
      await consume(context, topics, options);
    });
}

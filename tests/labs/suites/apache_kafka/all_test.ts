/** All of Apache Kafka's integration tests. They take over an hour, so they run only when this file is named. */

import { installed, runApacheKafkaTests } from "./run.ts";

Deno.test({
  name: "Apache Kafka's integration tests pass",
  ignore: installed === null,
  fn: (t) => runApacheKafkaTests(t, /./),
});

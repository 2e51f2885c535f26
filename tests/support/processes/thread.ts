/**
 * The entry point of a broker's threads in tests. With main.ts, Deno would type-check the whole program as worker code.
 */

import { serveThread } from "../../../lib/broker/thread_entry.ts";

await serveThread();

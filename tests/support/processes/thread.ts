/** A broker's thread without the rest of the program: main.ts would have its types checked as a thread's. */

import { serveThread } from "../../../lib/broker/thread_entry.ts";

await serveThread();

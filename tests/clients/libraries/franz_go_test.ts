/** franz-go against the broker. */
import { clientSuite } from "../../support/clients/client_suite.ts";

clientSuite({ part: "franz-go", looksUpMaxTimestamp: true, readsTopics: true });

/** sarama against the broker. */
import { clientSuite } from "../../support/clients/client_suite.ts";

clientSuite({ part: "sarama", describesTopicId: false, readsTopics: true });

/** Authorization for tests that are about something else. */

import { Authorizer } from "../../../lib/authorization/authorizer.ts";
import { systemClock } from "../../../lib/clock.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { Audit } from "../../../lib/observability/audit.ts";
import { silentLogger } from "../../../lib/observability/logger.ts";

/** Allows everything and audits nothing. */
export const noAuthorizer = new Authorizer(BrokerConfig.of(), new Audit(systemClock, silentLogger, "off"));

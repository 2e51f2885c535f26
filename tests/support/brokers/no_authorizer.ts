/** A permissive authorizer, for tests that do not test ACLs. */

import { systemClock } from "../../../lib/base/clock.ts";
import { Audit } from "../../../lib/base/observability/audit.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { Authorizer } from "../../../lib/security/authorization/authorizer.ts";

/** Allows everything and audits nothing. */
export const noAuthorizer = new Authorizer(BrokerConfig.of(), new Audit(systemClock, silentLogger, "off"));

/** Connects a broker's users, ACLs and quotas to their files on the volume. */

import { type Component, inOrder } from "../base/lifecycle.ts";
import type { ReportLimit } from "../base/observability/limit_hits.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import type { StateOptions } from "../volume/state/state_file.ts";
import { Authentication } from "./authentication/authentication.ts";
import type { ClusterSecret } from "./authentication/cluster_secret.ts";
import { AclStore } from "./authorization/acl_store.ts";
import type { Authorizer } from "./authorization/authorizer.ts";
import { authorizationWarnings } from "./authorization/start_warnings.ts";
import { ClientQuotas, type ClientQuotasOptions } from "./quotas/client_quotas.ts";
import { QuotaStore } from "./quotas/quota_store.ts";
import type { ListenerTls } from "./tls/listener_tls.ts";

export interface SecurityOptions {
  readonly config: BrokerConfig;
  readonly stateFiles: StateOptions;
  readonly authorizer: Authorizer;
  readonly secret: ClusterSecret;
  readonly tls: readonly ListenerTls[];
  readonly reportLimit: ReportLimit;
  /** Set if the broker has several workers. */
  readonly sharedBucket?: ClientQuotasOptions["sharedBucket"];
}

/** Follows the changes of its files from `start` to `stop`. */
export interface Security extends Component {
  readonly authentication: Authentication;
  /** Null without an authorizer. */
  readonly aclStore: AclStore | null;
  readonly quotaStore: QuotaStore;
  readonly quotas: ClientQuotas;
}

/** Resolves when the stored users, ACLs and quotas are in force. @throws {DiskError} */
export async function loadSecurity(options: SecurityOptions): Promise<Security> {
  const { config, stateFiles, authorizer, secret, tls, reportLimit, sharedBucket } = options;
  const { clock, logger } = stateFiles;
  const { audit } = authorizer;
  const authentication = new Authentication({ clock, logger, stateFiles, config, audit, secret, tls, reportLimit });
  const [quotaStore, aclStore] = await Promise.all([
    authentication.users.reload().then(() => QuotaStore.load(stateFiles, authentication.users.quotas())),
    loadAcls(stateFiles, authorizer),
  ]);
  const quotas = new ClientQuotas({ clock, config, reportLimit, table: () => quotaStore.table, sharedBucket });
  return { ...inOrder(quotaStore, aclStore, authentication), authentication, aclStore, quotaStore, quotas };
}

/** Puts the ACLs into force. Returns their store, or null if there is no authorizer. @throws {DiskError} */
async function loadAcls(state: StateOptions, authorizer: Authorizer): Promise<AclStore | null> {
  const store = await AclStore.load(state, (acls) => authorizer.use(acls));
  for (const warning of authorizationWarnings(authorizer)) state.logger.warn(warning);
  return authorizer.mode === "off" ? null : store;
}

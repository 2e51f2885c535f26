/**
 * Who may read metrics, partition states and the reasons of `/healthz`, on brokers and controllers. Access requires
 * Describe on the cluster, which also lists all topics and groups over Kafka's protocol.
 */

import { type Component, inOrder } from "../../base/lifecycle.ts";
import { Audit } from "../../base/observability/audit.ts";
import type { HealthAccess } from "../../base/observability/health_server.ts";
import { ANONYMOUS_PRINCIPAL, type Principal } from "../../base/principal.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { listenerSecurities } from "../../config/listener_security.ts";
import { Authentication } from "../../security/authentication/authentication.ts";
import type { ClusterSecret } from "../../security/authentication/cluster_secret.ts";
import { AclStore } from "../../security/authorization/acl_store.ts";
import { Authorizer } from "../../security/authorization/authorizer.ts";
import type { StateOptions } from "../../volume/state/state_file.ts";
import type { LeaseWatch } from "../lease/lease_watch.ts";
import type { BrokerRecord } from "../membership/broker_record.ts";

export interface HealthAccessOptions {
  readonly config: BrokerConfig;
  readonly authorizer: Authorizer;
  needsLogin(): boolean;
  /** Resolves to the sender of an Authorization header; null if it is wrong, or the process is still starting. */
  principalOf(authorization: string, clientHost: string): Promise<Principal | null>;
}

/** Whether a process with these settings asks for authentication on its health listener. */
export function healthNeedsLogin(config: BrokerConfig): boolean {
  return !config.get("health.anonymous.enable") &&
    listenerSecurities(config).some(({ hasSasl, clientAuth }) => hasSasl || clientAuth !== "none");
}

/** Returns the check for each request. */
export function healthAccess({ config, authorizer, needsLogin, principalOf }: HealthAccessOptions): HealthAccess {
  return async (authorization, clientHost, path) => {
    if (config.get("health.anonymous.enable") || (authorizer.mode === "off" && !needsLogin())) return "allowed";
    const anonymous = needsLogin() ? null : ANONYMOUS_PRINCIPAL;
    const principal = authorization === null ? anonymous : await principalOf(authorization, clientHost);
    if (principal === null) return "unauthenticated";
    return authorizer.accessOf({ principal, clientHost }, path).allows("Describe", "cluster") ? "allowed" : "denied";
  };
}

/** Returns the check of a dedicated controller. It asks for authentication if its own settings or the brokers do. */
export function controllerAccess(
  stateFiles: StateOptions,
  config: BrokerConfig,
  secret: ClusterSecret,
  brokers: LeaseWatch<BrokerRecord>,
): Component & { readonly access: HealthAccess } {
  const { clock, logger } = stateFiles;
  const audit = new Audit(clock, logger, config.get("audit.log.level"));
  const authorizer = new Authorizer(config, audit);
  const brokerMechanisms = () =>
    brokers.latestRecords().flatMap(({ security = [] }) => security.map((name) => name.toUpperCase()));
  const authentication = new Authentication({
    clock,
    logger,
    stateFiles,
    config,
    secret,
    audit,
    tls: [],
    brokerMechanisms,
  });
  let acls: AclStore | undefined;
  const followAcls = async () => {
    if (authorizer.mode !== "off") acls = await AclStore.load(stateFiles, (all) => authorizer.use(all));
    acls?.start();
  };
  const needsLogin = () =>
    healthNeedsLogin(config) || !brokers.isComplete || brokers.latestRecords().some((one) => one.healthNeedsLogin);
  return {
    ...inOrder(audit, authentication, { start: followAcls, stop: () => acls?.stop() }),
    access: healthAccess({
      config,
      authorizer,
      needsLogin,
      principalOf: (...sent) => authentication.httpPrincipal(...sent),
    }),
  };
}

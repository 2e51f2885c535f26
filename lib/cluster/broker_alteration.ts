/** Applies AlterConfigs and IncrementalAlterConfigs to the dynamic settings of one broker or of all. Pure. */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../base/errors.ts";
import { type Alteration, applyAlteration, type ConfigOverrides } from "../config/alteration.ts";
import type { ListenerSettingName } from "../config/authentication_settings.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import { cordonProblem } from "../config/data_folder_settings.ts";
import { scopedSetting, scopedTreatment } from "../config/listener_scope.ts";
import { listenerSecurities } from "../config/listener_security.ts";
import { type Setting, unknownSetting } from "../config/setting.ts";
import { brokerSetting, type BrokerSettingName, explainUnknownBrokerSetting } from "../config/settings.ts";
import { isProtective, missingFeatureOf } from "../config/unused_settings.ts";
import type { AlteredLayer } from "./broker_config_store.ts";

/** On a single broker, these would have an effect only by chance. */
const OF_CONTROLLER = /^(snapshot\.|backup\..*(interval|retention)\.ms$|delete\.topic\.retention\.ms$)/;

/** Returns a layer's values after the alteration, or a refusal. */
export function alterBroker(
  config: BrokerConfig,
  layer: AlteredLayer,
  own: ConfigOverrides,
  alteration: Alteration,
): ConfigOverrides | Refusal {
  const altered = applyAlteration(own, alteration, {
    invalidValue: ErrorCode.INVALID_REQUEST,
    find: (name) => alterable(name, layer),
    listOf(name) {
      if (brokerSetting(name)?.type !== "list") return null;
      // A cluster-wide change must not start from this broker's own override.
      const inEffect = config.layersOf(name as BrokerSettingName).find((one) =>
        one.layer !== "dynamic-broker" || one.layer === layer
      );
      return inEffect?.value as string[] ?? [];
    },
  });
  if (isRefusal(altered)) return altered;
  const problem = cordonProblem(config, altered.get("cordoned.log.dirs") as readonly string[] ?? []);
  return problem === null ? altered : refuse(ErrorCode.INVALID_REQUEST, problem);
}

/** Removes changes that set a key or trust store to its current value, which Kafka's tools send to reload TLS. */
export function withoutTlsReloads(
  config: BrokerConfig,
  alteration: Alteration,
): { rest: Alteration; reloadsTls: boolean } {
  let reloadsTls = false;
  const remains = ({ name, value }: { name: string; value: string | null }) => {
    const scoped = /\.ssl\.(key|trust)store\.(location|type)$/.test(name) && scopedSetting(name);
    const isSame = scoped && value !== null &&
      listenerSecurities(config).some((listener) =>
        listener.uses(scoped.scope, scoped.setting.name) &&
        listener.get(scoped.setting.name as ListenerSettingName) === value
      );
    if (isSame) reloadsTls = true;
    return !isSame;
  };
  const rest = alteration.kind === "incremental"
    ? { ...alteration, changes: alteration.changes.filter(remains) }
    : { ...alteration, entries: alteration.entries.filter(remains) };
  return { rest, reloadsTls };
}

function alterable(name: string, layer: AlteredLayer): Setting | Refusal {
  const setting = brokerSetting(name) ?? scopedSetting(name)?.setting;
  if (setting === undefined) {
    const problem = problemOfUnknown(name);
    return problem === null ? unknownSetting(name) : refuse(ErrorCode.INVALID_CONFIG, problem);
  }
  switch (setting.update) {
    case "cluster-wide":
      if (layer !== "dynamic-broker" || !OF_CONTROLLER.test(name)) return setting;
      return refuse(
        ErrorCode.INVALID_REQUEST,
        `${name} is used by whichever broker is controller; set it for all brokers`,
      );
    case "per-broker":
      if (layer === "dynamic-broker") return setting;
      return refuse(ErrorCode.INVALID_REQUEST, `${name} can only be altered per broker, not cluster-wide`);
    case "read-only":
      return refuse(ErrorCode.INVALID_REQUEST, `${name} is set at broker startup and cannot be altered`);
  }
}

/** Kafka stores any name, for plug-ins. kaas refuses a protection or feature that would only seem to be enabled. */
function problemOfUnknown(name: string): string | null {
  const scoped = scopedTreatment(name);
  if (scoped !== undefined) return scoped.kind === "refused" ? `${name}: ${scoped.reason}` : null;
  return isProtective(name) || missingFeatureOf(name) !== null ? explainUnknownBrokerSetting(name) : null;
}

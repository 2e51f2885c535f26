/** Applies AlterConfigs and IncrementalAlterConfigs to the dynamic settings of one broker or of all. Pure. */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../errors.ts";
import { type Alteration, applyAlteration, type OwnValues } from "./alteration.ts";
import type { BrokerConfig } from "./broker_config.ts";
import type { AlteredLayer } from "./broker_config_store.ts";
import { cordonProblem } from "./data_folder_settings.ts";
import { type Setting, unknownSetting } from "./setting.ts";
import { brokerSetting, type BrokerSettingName, explainUnknownBrokerSetting } from "./settings.ts";
import { missingFeatureOf } from "./unused_settings.ts";

/** Returns a layer's values after the alteration, or a refusal. */
export function alterBroker(
  config: BrokerConfig,
  layer: AlteredLayer,
  own: OwnValues,
  alteration: Alteration,
): OwnValues | Refusal {
  const altered = applyAlteration(own, alteration, {
    invalidValue: ErrorCode.INVALID_REQUEST,
    find: (name) => alterable(name, layer),
    listOf: (name) =>
      brokerSetting(name)?.type === "list" ? config.exact(name as BrokerSettingName) as string[] ?? [] : null,
  });
  if (isRefusal(altered)) return altered;
  const problem = cordonProblem(config, altered.get("cordoned.log.dirs") as readonly string[] ?? []);
  return problem === null ? altered : refuse(ErrorCode.INVALID_REQUEST, problem);
}

function alterable(name: string, layer: AlteredLayer): Setting | Refusal {
  const setting = brokerSetting(name);
  if (setting === undefined) {
    // Kafka stores any name, for plug-ins. But nobody should believe that a missing feature, such as TLS, is now on.
    return missingFeatureOf(name.replace(/^listener\.name\.[^.]+\./, "")) === null
      ? unknownSetting(name)
      : refuse(ErrorCode.INVALID_CONFIG, explainUnknownBrokerSetting(name));
  }
  switch (setting.update) {
    case "cluster-wide":
      return setting;
    case "per-broker":
      if (layer === "dynamic-broker") return setting;
      return refuse(ErrorCode.INVALID_REQUEST, `${name} can only be altered per broker, not cluster-wide`);
    case "read-only":
      return refuse(ErrorCode.INVALID_REQUEST, `${name} is set at broker startup and cannot be altered`);
  }
}

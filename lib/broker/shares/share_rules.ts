/** The settings of a share group, as the leader of a partition needs them. */

import { BrokerConfig } from "../../config/broker_config.ts";
import { type GroupSettingName, groupSettingValue } from "../../config/group_config.ts";
import type { DeliveryRules } from "./share_window.ts";

export interface ShareRules extends DeliveryRules {
  readonly readsCommitted: boolean;
  readonly allowsRenewal: boolean;
  /** Whether a dead letter has its record's key and value. */
  readonly copiesRecords: boolean;
  /** `share.auto.offset.reset` */
  readonly offsetReset: string;
}

/** Returns a function that gives a group's present rules. They are cached, since every request needs them. */
export function shareRulesOf(config: BrokerConfig): (groupId: string) => ShareRules {
  let known = new WeakMap<object, ShareRules>();
  config.onChange(() => known = new WeakMap());
  return (groupId) => {
    const own = config.groupOverrides.get(groupId);
    const value = <Name extends GroupSettingName>(name: Name) => groupSettingValue(name, own, config);
    const rules = known.get(own ?? config) ?? {
      lockMs: value("share.record.lock.duration.ms"),
      deliveryLimit: value("share.delivery.count.limit"),
      maxLocks: value("share.partition.max.record.locks"),
      backoffMs: value("share.retry.backoff.ms"),
      maxBackoffMs: value("share.retry.backoff.max.ms"),
      deadLetterTopic: value("errors.deadletterqueue.topic.name"),
      readsCommitted: value("share.isolation.level") === "read_committed",
      allowsRenewal: value("share.renew.acknowledge.enable"),
      copiesRecords: value("errors.deadletterqueue.copy.record.enable"),
      offsetReset: value("share.auto.offset.reset"),
    };
    known.set(own ?? config, rules);
    return rules;
  };
}

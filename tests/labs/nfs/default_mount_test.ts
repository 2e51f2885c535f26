/** NFS 4.1 as Linux mounts it by default: all cases but those of `essentials_test.ts`. */

import { onlySealedSegmentsAreDelegated } from "./delegation_case.ts";
import {
  exitsWithoutVolume,
  keepsSchemaIds,
  survivesKillOf,
  survivesLossAmidCommits,
  survivesLossDuringHandover,
  survivesLossDuringReplay,
  survivesLossOf,
} from "./failure_cases.ts";
import { queuesMove, topicsComeBack } from "./healthy_cases.ts";
import { checkVolumePasses, labTest, LONG_LEASE_SECONDS, staleCaches } from "./suite.ts";

labTest(
  "NFS with the default mount options",
  { leaseSeconds: LONG_LEASE_SECONDS },
  {
    ...checkVolumePasses,
    "only sealed segments are delegated, and only for a moment": onlySealedSegmentsAreDelegated,
    ...staleCaches,
    "an undeleted, restored or cloned topic has the right records": topicsComeBack,
    "a share group keeps its position when its partition moves to another machine": queuesMove,
    "no acknowledged record is lost when a leader is killed": async (cluster) =>
      survivesKillOf(cluster, await cluster.plainBroker()),
    "no acknowledged record is lost when the controller is killed": async (cluster) =>
      survivesKillOf(cluster, await cluster.controller()),
    "no acknowledged record is lost when the controller loses power": async (cluster) =>
      survivesLossOf(cluster, await cluster.controller(), "off"),
    "no acknowledged record is lost when a leader loses power, and then its successor during the WAL replay":
      survivesLossDuringReplay,
    "no schema ID is used twice when the registry's owner loses power": keepsSchemaIds,
    "no acknowledged record is lost when a leader is cut off from the volume": async (cluster) =>
      survivesLossOf(cluster, await cluster.plainBroker(), "cut"),
    "no acknowledged record is lost when the controller is cut off from the volume": async (cluster) =>
      survivesLossOf(cluster, await cluster.controller(), "cut"),
    "a broker that is cut off from the volume exits on SIGTERM": exitsWithoutVolume,
    "no acknowledged record is lost when a leader loses power with several commits in flight": survivesLossAmidCommits,
    "no acknowledged record is lost when the old leader loses power during a handover": (cluster) =>
      survivesLossDuringHandover(cluster, "leader"),
    "no acknowledged record is lost when the successor loses power during a handover": (cluster) =>
      survivesLossDuringHandover(cluster, "successor"),
  },
);

/** The table of all served APIs. Dispatch, ApiVersions and the API table in docs/reference/compatibility.md derive from it. */

import type { Handler } from "../../network/server/handler.ts";
import {
  earlierHealthRequest,
  earlierHealthResponse,
  operationRequest,
  operationResponse,
} from "../../protocol/messages/operation.ts";
import type { InputOf, ValueOf } from "../../protocol/schema.ts";
import { createAclsHandler } from "./acls/create_acls.ts";
import { deleteAclsHandler } from "./acls/delete_acls.ts";
import { describeAclsHandler } from "./acls/describe_acls.ts";
import { apiVersionsHandler } from "./api_versions.ts";
import { alterUserScramCredentialsHandler } from "./authentication/alter_user_scram_credentials.ts";
import {
  createDelegationTokenHandler,
  describeDelegationTokenHandler,
  expireDelegationTokenHandler,
  renewDelegationTokenHandler,
} from "./authentication/delegation_tokens.ts";
import { describeUserScramCredentialsHandler } from "./authentication/describe_user_scram_credentials.ts";
import { saslAuthenticateHandler, saslHandshakeHandler } from "./authentication/sasl.ts";
import { handlersBetweenBrokers } from "./between_brokers.ts";
import { alterPartitionReassignmentsHandler } from "./cluster/alter_partition_reassignments.ts";
import { alterReplicaLogDirsHandler } from "./cluster/alter_replica_log_dirs.ts";
import { describeClusterHandler } from "./cluster/describe_cluster.ts";
import { describeLogDirsHandler } from "./cluster/describe_log_dirs.ts";
import { describeQuorumHandler } from "./cluster/describe_quorum.ts";
import { electLeadersHandler } from "./cluster/elect_leaders.ts";
import { listPartitionReassignmentsHandler } from "./cluster/list_partition_reassignments.ts";
import { unregisterBrokerHandler } from "./cluster/unregister_broker.ts";
import { featureLevels, updateFeaturesHandler } from "./cluster/update_features.ts";
import { alterClientQuotasHandler } from "./configs/alter_client_quotas.ts";
import { alterConfigsHandler } from "./configs/alter_configs.ts";
import { describeClientQuotasHandler } from "./configs/describe_client_quotas.ts";
import { describeConfigsHandler } from "./configs/describe_configs.ts";
import { incrementalAlterConfigsHandler } from "./configs/incremental_alter_configs.ts";
import { listConfigResourcesHandler } from "./configs/list_config_resources.ts";
import { consumerGroupDescribeHandler } from "./groups/consumer_group_describe.ts";
import { consumerGroupHeartbeatHandler } from "./groups/consumer_group_heartbeat.ts";
import { deleteGroupsHandler } from "./groups/delete_groups.ts";
import { describeGroupsHandler } from "./groups/describe_groups.ts";
import { findCoordinatorHandler } from "./groups/find_coordinator.ts";
import { heartbeatHandler } from "./groups/heartbeat.ts";
import { joinGroupHandler } from "./groups/join_group.ts";
import { leaveGroupHandler } from "./groups/leave_group.ts";
import { forwardingLeaves, notingMembers } from "./groups/leaving.ts";
import { listGroupsHandler } from "./groups/list_groups.ts";
import { offsetCommitHandler } from "./groups/offset_commit.ts";
import { offsetDeleteHandler } from "./groups/offset_delete.ts";
import { offsetFetchHandler } from "./groups/offset_fetch.ts";
import { shareGroupDescribeHandler } from "./groups/share_group_describe.ts";
import { shareGroupHeartbeatHandler } from "./groups/share_group_heartbeat.ts";
import { streamsGroupDescribeHandler } from "./groups/streams_group_describe.ts";
import { streamsGroupHeartbeatHandler } from "./groups/streams_group_heartbeat.ts";
import { streamsGroupTopologyDescriptionUpdateHandler } from "./groups/streams_group_topology_description_update.ts";
import { syncGroupHandler } from "./groups/sync_group.ts";
import { getTelemetrySubscriptionsHandler, pushTelemetryHandler } from "./metrics/client_metrics.ts";
import { OperationServer } from "./operation_server.ts";
import { deleteRecordsHandler } from "./partitions/delete_records.ts";
import { describeProducersHandler } from "./partitions/describe_producers.ts";
import { fetchHandler } from "./partitions/fetch.ts";
import { listOffsetsHandler } from "./partitions/list_offsets.ts";
import { offsetForLeaderEpochHandler } from "./partitions/offset_for_leader_epoch.ts";
import { produceHandler } from "./partitions/produce.ts";
import {
  administrator,
  anyone,
  anyProducer,
  type GuardedHandler,
  guardFor,
  onCluster,
  onGroup,
  perItem,
  transactionWriter,
} from "./shared/guard.ts";
import { EARLIER_TOOL, isKaasTool } from "./shared/own_apis.ts";
import { routing } from "./shared/routing.ts";
import type { Broker } from "./shared/served_broker.ts";
import { verified } from "./shared/verified.ts";
import { shareMember } from "./shares/acknowledgements.ts";
import { shareAcknowledgeHandler } from "./shares/share_acknowledge.ts";
import { shareFetchHandler } from "./shares/share_fetch.ts";
import {
  alterShareGroupOffsetsHandler,
  deleteShareGroupOffsetsHandler,
  describeShareGroupOffsetsHandler,
} from "./shares/share_offsets.ts";
import { createPartitionsHandler } from "./topics/create_partitions.ts";
import { createTopicsHandler } from "./topics/create_topics.ts";
import { deleteTopicsHandler } from "./topics/delete_topics.ts";
import { describeTopicPartitionsHandler } from "./topics/describe_topic_partitions.ts";
import { metadataHandler } from "./topics/metadata.ts";
import { addOffsetsToTxnHandler } from "./transactions/add_offsets_to_txn.ts";
import { addPartitionsToTxnHandler } from "./transactions/add_partitions_to_txn.ts";
import { describeTransactionsHandler } from "./transactions/describe_transactions.ts";
import { endTxnHandler } from "./transactions/end_txn.ts";
import { initProducerIdHandler } from "./transactions/init_producer_id.ts";
import { listTransactionsHandler } from "./transactions/list_transactions.ts";
import { txnOffsetCommitHandler } from "./transactions/txn_offset_commit.ts";
import { onlyBrokersCommit, writeTxnMarkersHandler } from "./transactions/write_txn_markers.ts";

/** Returns the handlers of all APIs, including ApiVersions, each with the rights that it requires. */
export function handlersOf(broker: Broker): GuardedHandler[] {
  const guard = guardFor(broker);
  const handlers: GuardedHandler[] = [
    guard(produceHandler(broker), perItem),
    guard(fetchHandler(broker), perItem),
    verified(broker, guard(listOffsetsHandler(broker), perItem)),
    routing(broker, guard(metadataHandler(broker), perItem)),
    verified(broker, guard(offsetCommitHandler(broker), onGroup("Read"), perItem)),
    verified(broker, guard(offsetFetchHandler(broker), perItem)),
    routing(broker, guard(findCoordinatorHandler(broker), perItem)),
    guard(joinGroupHandler(broker), onGroup("Read")),
    guard(notingMembers(broker, heartbeatHandler(broker)), onGroup("Read")),
    guard(forwardingLeaves(broker, leaveGroupHandler(broker)), onGroup("Read")),
    guard(notingMembers(broker, syncGroupHandler(broker)), onGroup("Read")),
    verified(broker, guard(describeGroupsHandler(broker), perItem)),
    verified(broker, guard(listGroupsHandler(broker), perItem)),
    guard(createTopicsHandler(broker), perItem),
    guard(deleteTopicsHandler(broker), perItem),
    verified(broker, guard(deleteRecordsHandler(broker), perItem)),
    verified(broker, guard(initProducerIdHandler(broker), anyProducer)),
    verified(broker, guard(offsetForLeaderEpochHandler(broker), perItem)),
    verified(broker, guard(addPartitionsToTxnHandler(broker), perItem)),
    verified(broker, guard(addOffsetsToTxnHandler(broker), transactionWriter, onGroup("Read"))),
    verified(broker, guard(endTxnHandler(broker), transactionWriter)),
    guard(writeTxnMarkersHandler(broker), onCluster("ClusterAction", "Alter"), onlyBrokersCommit),
    verified(broker, guard(txnOffsetCommitHandler(broker), transactionWriter, onGroup("Read"), perItem)),
    guard(describeAclsHandler(broker), onCluster("Describe")),
    guard(createAclsHandler(broker), administrator),
    guard(deleteAclsHandler(broker), administrator),
    guard(describeConfigsHandler(broker), perItem),
    guard(alterConfigsHandler(broker), perItem),
    guard(alterReplicaLogDirsHandler(broker), onCluster("Alter")),
    guard(describeLogDirsHandler(broker), onCluster("Describe")),
    guard(createPartitionsHandler(broker), perItem),
    verified(broker, guard(deleteGroupsHandler(broker), perItem)),
    guard(incrementalAlterConfigsHandler(broker), perItem),
    guard(electLeadersHandler(broker), onCluster("Alter")),
    guard(alterPartitionReassignmentsHandler(broker), onCluster("Alter")),
    guard(listPartitionReassignmentsHandler(broker), onCluster("Describe")),
    verified(broker, guard(offsetDeleteHandler(broker), onGroup("Delete"), perItem)),
    guard(describeClientQuotasHandler(broker), onCluster("DescribeConfigs")),
    guard(alterClientQuotasHandler(broker), onCluster("AlterConfigs")),
    guard(describeUserScramCredentialsHandler(broker), onCluster("Describe")),
    guard(alterUserScramCredentialsHandler(broker), administrator),
    guard(saslHandshakeHandler(), anyone),
    guard(saslAuthenticateHandler(), anyone),
    guard(createDelegationTokenHandler(broker), perItem),
    guard(renewDelegationTokenHandler(broker), perItem),
    guard(expireDelegationTokenHandler(broker), perItem),
    guard(describeDelegationTokenHandler(broker), perItem),
    routing(broker, guard(describeClusterHandler(broker), anyone)),
    guard(forwardingLeaves(broker, consumerGroupHeartbeatHandler(broker)), onGroup("Read"), perItem),
    verified(broker, guard(consumerGroupDescribeHandler(broker), perItem)),
    guard(forwardingLeaves(broker, shareGroupHeartbeatHandler(broker)), onGroup("Read"), perItem),
    verified(broker, guard(shareGroupDescribeHandler(broker), perItem)),
    guard(unregisterBrokerHandler(broker), onCluster("Alter")),
    guard(describeQuorumHandler(broker), onCluster("Describe")),
    guard(updateFeaturesHandler(), onCluster("Alter")),
    guard(forwardingLeaves(broker, streamsGroupHeartbeatHandler(broker)), onGroup("Read"), perItem),
    verified(broker, guard(streamsGroupDescribeHandler(broker), perItem)),
    guard(streamsGroupTopologyDescriptionUpdateHandler(broker), onGroup("Read")),
    verified(broker, guard(describeProducersHandler(broker), perItem)),
    verified(broker, guard(describeTransactionsHandler(broker), perItem)),
    verified(broker, guard(listTransactionsHandler(broker), perItem)),
    guard(listConfigResourcesHandler(broker), onCluster("DescribeConfigs")),
    routing(broker, guard(describeTopicPartitionsHandler(broker), perItem)),
    guard(shareFetchHandler(broker), shareMember, perItem),
    guard(shareAcknowledgeHandler(broker), shareMember, perItem),
    verified(broker, guard(describeShareGroupOffsetsHandler(broker), perItem)),
    verified(broker, guard(alterShareGroupOffsetsHandler(broker), onGroup("Read"), perItem)),
    verified(broker, guard(deleteShareGroupOffsetsHandler(broker), onGroup("Delete"), perItem)),
    guard(getTelemetrySubscriptionsHandler(broker), anyone),
    guard(pushTelemetryHandler(broker), anyone),
    guard(operationHandler(broker), anyone),
    guard({
      request: earlierHealthRequest,
      response: earlierHealthResponse,
      isListedFor: isKaasTool,
      handle: () => ({ errorCode: EARLIER_TOOL.errorCode, errorMessage: EARLIER_TOOL.message }),
    }, anyone),
    ...handlersBetweenBrokers(broker),
  ];
  return [...handlers, guard(apiVersionsHandler(handlers, featureLevels, broker), anyone)];
}

/** Each operation has its own rights. Many brokers never get one, so they are loaded with the first. */
function operationHandler(
  broker: Broker,
): Handler<ValueOf<typeof operationRequest>, InputOf<typeof operationResponse>> {
  let server: Promise<OperationServer> | undefined;
  return {
    request: operationRequest,
    response: operationResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    async handle(request, context) {
      server ??= import("./operation_server.ts").then(({ OperationServer }) => new OperationServer(broker));
      return await (await server).answer(request, context);
    },
  };
}

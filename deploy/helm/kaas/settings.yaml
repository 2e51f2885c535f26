# The type and valid values of each broker setting. Written by `deno task docs`.
# <!-- generated: types -->
add.partitions.to.txn.retry.backoff.max.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
add.partitions.to.txn.retry.backoff.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
advertised.listeners:
  type: "list"
allow.everyone.if.no.acl.found:
  type: "boolean"
alter.config.policy.class.name:
  type: "class"
  wanted: "left out, because kaas supports only the default"
  words: [""]
alter.log.dirs.replication.quota.window.num:
  type: "int"
  wanted: "at least 1"
  least: 1
alter.log.dirs.replication.quota.window.size.seconds:
  type: "int"
  wanted: "at least 1"
  least: 1
audit.log.level:
  type: "string"
  wanted: "one of off, denials, changes, all"
  words: ["off", "denials", "changes", "all"]
authorizer.class.name:
  type: "string"
  wanted: "one of StandardAuthorizer, org.apache.kafka.metadata.authorizer.StandardAuthorizer, kafka.security.authorizer.AclAuthorizer, kafka.security.auth.SimpleAclAuthorizer, "
  words: ["StandardAuthorizer", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer", ""]
authorizer.trial.enable:
  type: "boolean"
auto.create.topics.enable:
  type: "boolean"
auto.leader.rebalance.enable:
  type: "boolean"
background.threads:
  type: "int"
  wanted: "at least 1"
  least: 1
backup.base.interval.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
backup.increment.retention.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
backup.interval.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
backup.max.lag.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
backup.request.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
backup.restore.urls:
  type: "list"
backup.retention.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
backup.sweep.interval.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
backup.url:
  type: "string"
broker.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
broker.id:
  type: "int"
  wanted: "at least -1"
  least: -1
broker.rack:
  type: "string"
broker.rejoin.delay.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
broker.session.timeout.ms:
  type: "int"
  wanted: "at least 100"
  least: 100
buffer.memory.max.bytes:
  type: "long"
  wanted: "at least -1"
  least: -1
client.memory.max.bytes:
  type: "long"
  wanted: "at least 1048576"
  least: 1048576
client.quota.callback.class:
  type: "class"
  wanted: "left out, because kaas supports only the default"
  words: [""]
cluster.id:
  type: "string"
compression.gzip.level:
  type: "int"
  wanted: "-1 or from 1 to 9"
  least: 1
  most: 9
  words: ["-1"]
compression.lz4.level:
  type: "int"
  wanted: "from 1 to 17"
  least: 1
  most: 17
compression.type:
  type: "string"
  wanted: "one of uncompressed, zstd, lz4, snappy, gzip, producer"
  words: ["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]
compression.zstd.level:
  type: "int"
  wanted: "from -131072 to 22"
  least: -131072
  most: 22
connection.authentication.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
connection.failed.authentication.delay.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
connections.max.idle.ms:
  type: "long"
connections.max.reauth.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
controlled.shutdown.enable:
  type: "boolean"
controller.listener.names:
  type: "list"
controller.quorum.bootstrap.servers:
  type: "list"
controller.quorum.voters:
  type: "list"
controller.quota.window.num:
  type: "int"
  wanted: "at least 1"
  least: 1
controller.quota.window.size.seconds:
  type: "int"
  wanted: "at least 1"
  least: 1
controller.socket.timeout.ms:
  type: "int"
cordoned.log.dirs:
  type: "list"
create.topic.policy.class.name:
  type: "class"
  wanted: "left out, because kaas supports only the default"
  words: [""]
default.replication.factor:
  type: "int"
  wanted: "at least 1"
  least: 1
delegation.token.expiry.check.interval.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
delegation.token.expiry.time.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
delegation.token.max.lifetime.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
delegation.token.secret.key:
  type: "password"
delete.records.purgatory.purge.interval.requests:
  type: "int"
delete.topic.enable:
  type: "boolean"
delete.topic.retention.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
early.start.listeners:
  type: "list"
errors.deadletterqueue.auto.create.topics.enable:
  type: "boolean"
errors.deadletterqueue.topic.name.prefix:
  type: "string"
fetch.max.bytes:
  type: "int"
  wanted: "at least 1024"
  least: 1024
fetch.purgatory.purge.interval.requests:
  type: "int"
follower.replication.throttled.rate:
  type: "long"
  wanted: "at least 0"
  least: 0
group.consumer.assignment.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.consumer.assignor.offload.enable:
  type: "boolean"
group.consumer.assignors:
  type: "list"
  wanted: "a list of words out of uniform, range"
  words: ["uniform", "range"]
group.consumer.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.consumer.max.assignment.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.consumer.max.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.consumer.max.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.consumer.max.size:
  type: "int"
  wanted: "at least 1"
  least: 1
group.consumer.migration.policy:
  type: "string"
group.consumer.min.assignment.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.consumer.min.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.consumer.min.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.consumer.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.coordinator.append.linger.ms:
  type: "int"
  wanted: "at least -1"
  least: -1
group.coordinator.background.threads:
  type: "int"
  wanted: "at least 1"
  least: 1
group.coordinator.cached.buffer.max.bytes:
  type: "int"
  wanted: "at least 524288"
  least: 524288
group.coordinator.rebalance.protocols:
  type: "list"
  wanted: "a list of words out of consumer, classic, share, streams"
  words: ["consumer", "classic", "share", "streams"]
group.coordinator.threads:
  type: "int"
  wanted: "at least 1"
  least: 1
group.initial.rebalance.delay.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.max.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.max.size:
  type: "int"
  wanted: "at least 1"
  least: 1
group.min.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.share.assignment.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.share.assignor.offload.enable:
  type: "boolean"
group.share.assignors:
  type: "list"
  wanted: "a list of words out of simple"
  words: ["simple"]
group.share.delivery.count.limit:
  type: "int"
  wanted: "from 2 to 10"
  least: 2
  most: 10
group.share.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.share.max.assignment.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.share.max.delivery.count.limit:
  type: "int"
  wanted: "from 5 to 25"
  least: 5
  most: 25
group.share.max.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.share.max.partition.max.record.locks:
  type: "int"
  wanted: "from 2000 to 10000"
  least: 2000
  most: 10000
group.share.max.record.lock.duration.ms:
  type: "int"
  wanted: "from 30000 to 3600000"
  least: 30000
  most: 3600000
group.share.max.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.share.max.share.sessions:
  type: "int"
  wanted: "at least 1"
  least: 1
group.share.max.size:
  type: "int"
  wanted: "from 1 to 1000"
  least: 1
  most: 1000
group.share.min.assignment.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.share.min.delivery.count.limit:
  type: "int"
  wanted: "from 2 to 5"
  least: 2
  most: 5
group.share.min.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.share.min.partition.max.record.locks:
  type: "int"
  wanted: "from 100 to 2000"
  least: 100
  most: 2000
group.share.min.record.lock.duration.ms:
  type: "int"
  wanted: "from 1000 to 30000"
  least: 1000
  most: 30000
group.share.min.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.share.partition.max.record.locks:
  type: "int"
  wanted: "from 100 to 10000"
  least: 100
  most: 10000
group.share.record.lock.duration.ms:
  type: "int"
  wanted: "from 1000 to 3600000"
  least: 1000
  most: 3600000
group.share.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.acceptable.recovery.lag:
  type: "long"
  wanted: "at least 0"
  least: 0
group.streams.assignment.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.streams.assignor.offload.enable:
  type: "boolean"
group.streams.assignors:
  type: "list"
  wanted: "a list of words out of sticky"
  words: ["sticky"]
group.streams.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.initial.rebalance.delay.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.streams.max.assignment.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.streams.max.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.max.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.max.size:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.max.standby.replicas:
  type: "int"
  wanted: "at least 0"
  least: 0
group.streams.max.warmup.replicas:
  type: "int"
  wanted: "at least 0"
  least: 0
group.streams.min.assignment.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
group.streams.min.heartbeat.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.min.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.min.task.offset.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.num.standby.replicas:
  type: "int"
  wanted: "at least 0"
  least: 0
group.streams.num.warmup.replicas:
  type: "int"
  wanted: "at least 0"
  least: 0
group.streams.rack.aware.assignment.tags:
  type: "list"
group.streams.session.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.task.offset.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
group.streams.topology.description.plugin.class:
  type: "class"
health.anonymous.enable:
  type: "boolean"
health.ssl.port:
  type: "int"
  wanted: "from 1 to 65535"
  least: 1
  most: 65535
initial.broker.registration.timeout.ms:
  type: "int"
inter.broker.listener.name:
  type: "string"
kafka.metrics.polling.interval.secs:
  type: "int"
  wanted: "at least 1"
  least: 1
kafka.metrics.reporters:
  type: "list"
leader.imbalance.check.interval.seconds:
  type: "long"
  wanted: "at least 1"
  least: 1
leader.replication.throttled.rate:
  type: "long"
  wanted: "at least 0"
  least: 0
listener.security.protocol.map:
  type: "string"
listeners:
  type: "list"
log.cleaner.backoff.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
log.cleaner.dedupe.buffer.size:
  type: "long"
  wanted: "at least 1024"
  least: 1024
log.cleaner.delete.retention.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
log.cleaner.enable:
  type: "boolean"
log.cleaner.io.buffer.load.factor:
  type: "double"
  wanted: "from 0 to 1"
  least: 0
  most: 1
log.cleaner.io.buffer.size:
  type: "int"
  wanted: "at least 0"
  least: 0
log.cleaner.io.max.bytes.per.second:
  type: "double"
  wanted: "at least 1"
  least: 1
log.cleaner.max.compaction.lag.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
log.cleaner.min.cleanable.ratio:
  type: "double"
  wanted: "from 0 to 1"
  least: 0
  most: 1
log.cleaner.min.compaction.lag.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
log.cleaner.threads:
  type: "int"
  wanted: "at least 0"
  least: 0
log.cleanup.policy:
  type: "list"
  wanted: "a list of words out of compact, delete"
  words: ["compact", "delete"]
log.dir:
  type: "list"
log.dir.ballast.bytes:
  type: "long"
  wanted: "at least 0"
  least: 0
log.dir.failure.timeout.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
log.dir.reserve.bytes:
  type: "long"
  wanted: "at least 0"
  least: 0
log.dir.reserve.percent:
  type: "int"
  wanted: "from 0 to 100"
  least: 0
  most: 100
log.dirs:
  type: "list"
log.flush.interval.messages:
  type: "long"
  wanted: "at least 1"
  least: 1
log.flush.interval.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
log.flush.offset.checkpoint.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
log.flush.scheduler.interval.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
log.flush.start.offset.checkpoint.interval.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
log.index.interval.bytes:
  type: "int"
  wanted: "at least 0"
  least: 0
log.index.size.max.bytes:
  type: "int"
  wanted: "at least 4"
  least: 4
log.local.retention.bytes:
  type: "long"
  wanted: "at least -2"
  least: -2
log.local.retention.ms:
  type: "long"
  wanted: "at least -2"
  least: -2
log.message.timestamp.after.max.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
log.message.timestamp.before.max.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
log.message.timestamp.type:
  type: "string"
  wanted: "one of CreateTime, LogAppendTime"
  words: ["CreateTime", "LogAppendTime"]
log.preallocate:
  type: "boolean"
log.remote.copy.lag.bytes:
  type: "long"
  wanted: "at least -1"
  least: -1
log.remote.copy.lag.ms:
  type: "long"
  wanted: "at least -1"
  least: -1
log.retention.bytes:
  type: "long"
log.retention.check.interval.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
log.retention.hours:
  type: "int"
  wanted: "at least -1"
  least: -1
log.retention.minutes:
  type: "int"
  wanted: "at least -1"
  least: -1
log.retention.ms:
  type: "long"
  wanted: "-1 or at least 1"
  least: 1
  words: ["-1"]
log.roll.hours:
  type: "int"
  wanted: "at least 1"
  least: 1
log.roll.jitter.hours:
  type: "int"
  wanted: "at least 0"
  least: 0
log.roll.jitter.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
log.roll.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
log.segment.bytes:
  type: "int"
  wanted: "at least 14"
  least: 14
log.segment.delete.delay.ms:
  type: "long"
  wanted: "at least 0"
  least: 0
log.verification.backoff.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
log.verification.io.max.bytes.per.second:
  type: "long"
  wanted: "at least 0"
  least: 0
max.connection.creation.rate:
  type: "int"
  wanted: "at least 0"
  least: 0
max.connections:
  type: "int"
  wanted: "at least 0"
  least: 0
max.connections.per.ip:
  type: "int"
  wanted: "at least 0"
  least: 0
max.connections.per.ip.overrides:
  type: "string"
max.decompressed.message.bytes:
  type: "int"
  wanted: "from 1 to 2147483639"
  least: 1
  most: 2147483639
max.failed.authentication.rate:
  type: "int"
  wanted: "at least 1"
  least: 1
max.incremental.fetch.session.cache.slots:
  type: "int"
  wanted: "at least 0"
  least: 0
max.request.elements:
  type: "int"
  wanted: "at least 4096"
  least: 4096
max.request.partition.size.limit:
  type: "int"
  wanted: "at least 1"
  least: 1
max.unauthenticated.connections:
  type: "int"
  wanted: "at least 1"
  least: 1
message.max.bytes:
  type: "int"
  wanted: "at least 0"
  least: 0
metric.reporters:
  type: "list"
metrics.lag.interval.ms:
  type: "int"
  wanted: "at least 100"
  least: 100
metrics.max.group.offsets:
  type: "int"
  wanted: "at least 0"
  least: 0
metrics.max.partitions:
  type: "int"
  wanted: "at least 0"
  least: 0
metrics.max.topics:
  type: "int"
  wanted: "at least 0"
  least: 0
metrics.num.samples:
  type: "int"
  wanted: "at least 1"
  least: 1
metrics.recording.level:
  type: "string"
  wanted: "one of INFO, DEBUG, TRACE"
  words: ["INFO", "DEBUG", "TRACE"]
metrics.sample.window.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
min.insync.replicas:
  type: "int"
  wanted: "at least 1"
  least: 1
node.id:
  type: "int"
  wanted: "at least 0"
  least: 0
num.io.threads:
  type: "int"
  wanted: "at least 1"
  least: 1
num.network.threads:
  type: "int"
  wanted: "at least 1"
  least: 1
num.partitions:
  type: "int"
  wanted: "at least 1"
  least: 1
num.recovery.threads.per.data.dir:
  type: "int"
  wanted: "at least 1"
  least: 1
num.replica.alter.log.dirs.threads:
  type: "int"
num.replica.fetchers:
  type: "int"
  wanted: "at least 1"
  least: 1
num.workers:
  type: "string"
offset.metadata.max.bytes:
  type: "int"
  wanted: "at least 0"
  least: 0
offsets.commit.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
offsets.load.buffer.size:
  type: "int"
  wanted: "at least 1"
  least: 1
offsets.retention.check.interval.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
offsets.retention.minutes:
  type: "int"
  wanted: "at least 1"
  least: 1
offsets.topic.compression.codec:
  type: "int"
offsets.topic.num.partitions:
  type: "int"
  wanted: "at least 1"
  least: 1
offsets.topic.replication.factor:
  type: "short"
  wanted: "at least 1"
  least: 1
offsets.topic.segment.bytes:
  type: "int"
  wanted: "at least 1"
  least: 1
process.roles:
  type: "list"
  wanted: "a list of words out of broker, controller"
  words: ["broker", "controller"]
producer.id.expiration.check.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
producer.id.expiration.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
producer.purgatory.purge.interval.requests:
  type: "int"
queued.max.request.bytes:
  type: "long"
queued.max.requests:
  type: "int"
  wanted: "at least 1"
  least: 1
quota.window.num:
  type: "int"
  wanted: "at least 1"
  least: 1
quota.window.size.seconds:
  type: "int"
  wanted: "at least 1"
  least: 1
remote.fetch.max.wait.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
remote.log.manager.task.interval.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
remote.log.storage.system.enable:
  type: "boolean"
replica.alter.log.dirs.io.max.bytes.per.second:
  type: "long"
  wanted: "at least 0"
  least: 0
replica.fetch.backoff.ms:
  type: "int"
  wanted: "at least 0"
  least: 0
replica.fetch.max.bytes:
  type: "int"
  wanted: "at least 0"
  least: 0
replica.fetch.min.bytes:
  type: "int"
replica.fetch.response.max.bytes:
  type: "int"
  wanted: "at least 0"
  least: 0
replica.fetch.wait.max.ms:
  type: "int"
replica.high.watermark.checkpoint.interval.ms:
  type: "long"
replica.lag.time.max.ms:
  type: "long"
replica.selector.class:
  type: "string"
  wanted: "left out, because kaas supports only the default"
  words: [""]
replica.socket.receive.buffer.bytes:
  type: "int"
replica.socket.timeout.ms:
  type: "int"
replication.quota.window.num:
  type: "int"
  wanted: "at least 1"
  least: 1
replication.quota.window.size.seconds:
  type: "int"
  wanted: "at least 1"
  least: 1
request.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
restore.waived.settings:
  type: "list"
sasl.enabled.mechanisms:
  type: "list"
  wanted: "some of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER; kaas does not have Kerberos (GSSAPI)"
  words: ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
sasl.jaas.config:
  type: "password"
sasl.mechanism.controller.protocol:
  type: "string"
sasl.mechanism.inter.broker.protocol:
  type: "string"
sasl.oauthbearer.allow.unverified.audience:
  type: "boolean"
sasl.oauthbearer.allow.unverified.issuer:
  type: "boolean"
sasl.oauthbearer.clock.skew.seconds:
  type: "int"
  wanted: "at least 0"
  least: 0
sasl.oauthbearer.expected.audience:
  type: "list"
sasl.oauthbearer.expected.issuer:
  type: "string"
sasl.oauthbearer.expected.scope:
  type: "list"
sasl.oauthbearer.jwks.endpoint.refresh.ms:
  type: "long"
  wanted: "at least 100"
  least: 100
sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
sasl.oauthbearer.jwks.endpoint.url:
  type: "string"
sasl.oauthbearer.scope.claim.name:
  type: "string"
sasl.oauthbearer.sub.claim.name:
  type: "string"
sasl.server.callback.handler.class:
  type: "class"
sasl.server.max.receive.size:
  type: "int"
  wanted: "at least 1"
  least: 1
sasl.users:
  type: "password"
security.inter.broker.protocol:
  type: "string"
  wanted: "one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL"
  words: ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
share.coordinator.append.linger.ms:
  type: "int"
  wanted: "at least -1"
  least: -1
share.coordinator.cached.buffer.max.bytes:
  type: "int"
  wanted: "at least 524288"
  least: 524288
share.coordinator.load.buffer.size:
  type: "int"
  wanted: "at least 1"
  least: 1
share.coordinator.snapshot.update.records.per.snapshot:
  type: "int"
  wanted: "at least 0"
  least: 0
share.coordinator.state.topic.compression.codec:
  type: "int"
share.coordinator.state.topic.min.isr:
  type: "short"
  wanted: "at least 1"
  least: 1
share.coordinator.state.topic.num.partitions:
  type: "int"
  wanted: "at least 1"
  least: 1
share.coordinator.state.topic.replication.factor:
  type: "short"
  wanted: "at least 1"
  least: 1
share.coordinator.state.topic.segment.bytes:
  type: "int"
  wanted: "at least 1"
  least: 1
share.coordinator.threads:
  type: "int"
  wanted: "at least 1"
  least: 1
share.coordinator.write.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
share.fetch.purgatory.purge.interval.requests:
  type: "int"
snapshot.interval.ms:
  type: "long"
  wanted: "0 or at least 1000"
  least: 1000
  words: ["0"]
snapshot.retention.count:
  type: "int"
  wanted: "from 1 to 1000"
  least: 1
  most: 1000
snapshot.topics:
  type: "list"
socket.connection.setup.timeout.max.ms:
  type: "long"
socket.connection.setup.timeout.ms:
  type: "long"
socket.listen.backlog.size:
  type: "int"
  wanted: "at least 1"
  least: 1
socket.receive.buffer.bytes:
  type: "int"
socket.request.max.bytes:
  type: "int"
  wanted: "at least 1"
  least: 1
socket.send.buffer.bytes:
  type: "int"
ssl.allow.dn.changes:
  type: "boolean"
ssl.allow.san.changes:
  type: "boolean"
ssl.cipher.suites:
  type: "list"
ssl.client.auth:
  type: "string"
  wanted: "one of none, requested, required"
  words: ["none", "requested", "required"]
ssl.crl.location:
  type: "string"
ssl.enabled.protocols:
  type: "list"
  wanted: "a list of words out of TLSv1.2, TLSv1.3, TLSv1.1, TLSv1, SSLv3, SSLv2Hello"
  words: ["TLSv1.2", "TLSv1.3", "TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello"]
ssl.endpoint.identification.algorithm:
  type: "string"
ssl.key.password:
  type: "password"
ssl.keystore.certificate.chain:
  type: "password"
ssl.keystore.key:
  type: "password"
ssl.keystore.key.location:
  type: "string"
ssl.keystore.location:
  type: "string"
ssl.keystore.password:
  type: "password"
ssl.keystore.type:
  type: "string"
ssl.principal.mapping.rules:
  type: "string"
ssl.protocol:
  type: "string"
ssl.truststore.certificates:
  type: "password"
ssl.truststore.location:
  type: "string"
ssl.truststore.password:
  type: "password"
ssl.truststore.type:
  type: "string"
super.users:
  type: "string"
telemetry.max.bytes:
  type: "int"
  wanted: "at least 1"
  least: 1
transaction.abort.timed.out.transaction.cleanup.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
transaction.max.timeout.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
transaction.partition.verification.enable:
  type: "boolean"
transaction.remove.expired.transaction.cleanup.interval.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
transaction.state.log.load.buffer.size:
  type: "int"
  wanted: "at least 1"
  least: 1
transaction.state.log.min.isr:
  type: "int"
  wanted: "at least 1"
  least: 1
transaction.state.log.num.partitions:
  type: "int"
  wanted: "at least 1"
  least: 1
transaction.state.log.replication.factor:
  type: "short"
  wanted: "at least 1"
  least: 1
transaction.state.log.segment.bytes:
  type: "int"
  wanted: "at least 1"
  least: 1
transaction.two.phase.commit.enable:
  type: "boolean"
  wanted: "left out, because kaas supports only the default"
  words: ["false"]
transactional.id.expiration.ms:
  type: "int"
  wanted: "at least 1"
  least: 1
unclean.leader.election.enable:
  type: "boolean"
unclean.leader.election.interval.ms:
  type: "long"
  wanted: "at least 1"
  least: 1
worker.port.step:
  type: "int"
  wanted: "from 1 to 65535"
  least: 1
  most: 65535
# <!-- end: types -->

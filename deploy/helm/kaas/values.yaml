# Name of the cluster and prefix of its objects; by default the release name. A DNS label that starts with a letter, of at
# most 40 characters.
clusterName: ""

image:
  repository: kaas
  # Defaults to the chart's appVersion.
  tag: ""
  # sha256:…; takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# TLS, SCRAM authentication and ACLs, with the administrator CLUSTER-admin. Without it, whoever reaches the brokers may do
# everything. An upgrade can turn it on; see docs/reference/kubernetes.md.
secure: false

# The KafkaUsers whose Secrets the controller may manage, and the Secrets that they take passwords from; "*" for every
# Secret of the namespace. If null: "*" if one of listeners has authentication by password or certificate, or else none.
userSecrets: null

# Listeners, as in a KafkaCluster. By default there is one internal listener on port 9092. An external one needs
# authentication, or allowAnonymous: true.
#   - { name: plain, port: 9092 }
#   - { name: outside, port: 9094, type: loadbalancer, tls: true, authentication: { type: scram-sha-512 } }
listeners: []

# Enforces ACLs, as in a KafkaCluster. For example { type: simple, superUsers: [admin] }.
authorization: {}

topicOperator:
  # Whether topics that clients create appear as KafkaTopics.
  createResources: false
  # Delete or Retain: what becomes of a topic whose KafkaTopic is deleted and sets no policy.
  deletionPolicy: Delete

# User and groups of all pods.
securityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  # Set none of them, because the platform assigns them, as OpenShift does.
  assignedByPlatform: false

broker:
  # Applies until kubectl scale or an autoscaler sets another number. 0 hibernates; null leaves the field out.
  replicas: 3
  # Event loops of each broker. Each further one listens 100 ports higher. Multiply the resources by this number.
  workers: 1
  # Kafka's settings by name, such as log.retention.ms: "86400000". The controller checks them, and with --wait, Helm
  # reports what it refuses.
  settings: {}
  logLevel: info
  # Checks the volume before each start, in an init container.
  checkVolume: true
  # After SIGTERM, a broker hands its partitions over for up to 60 s, and then closes the remaining ones.
  terminationGracePeriodSeconds: 120
  resources:
    requests:
      cpu: 500m
      memory: 1Gi
    limits:
      memory: 2Gi
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  # Replaces the default spread over nodes. labelSelector defaults to these pods.
  topologySpreadConstraints: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

controller:
  # One is active; the others stand by.
  replicas: 2
  logLevel: info
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 512Mi
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  # Replaces the default spread over nodes. labelSelector defaults to these pods.
  topologySpreadConstraints: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# The bootstrap Service, to which clients connect first.
bootstrap:
  serviceAnnotations: {}

# The one volume of all brokers and controllers.
volume:
  # An existing claim. If empty, the chart creates one, which is kept when the release is uninstalled.
  existingClaim: ""
  accessModes: [ReadWriteMany]
  size: 100Gi
  # Class of the claim; null for the cluster's default.
  storageClassName: null
  # An NFS export, for which the chart makes a PersistentVolume. The export belongs to user and group 65532.
  nfs:
    server: ""
    path: ""
    # Name of the PersistentVolume. By default that of an existing claim, or CLUSTER-data.NAMESPACE.
    volumeName: ""
    mountOptions: [hard, nfsvers=4.1]

# Backups and tiered storage; see docs/reference/backups.md. Set url or claimName. The other backup settings belong in broker.settings.
backup:
  # s3://BUCKET/PREFIX, in any S3-compatible object store.
  url: ""
  # A second ReadWriteMany claim, instead of a bucket.
  claimName: ""
  # A Secret with variables such as AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL.
  secretName: ""
  # A service account of your own for the brokers, if that gives them a role instead of keys.
  serviceAccountName: ""
  # Fills a new volume before the brokers start: latest, the ID of a backup, or the URL of a repository. Never overwrites data.
  restore: ""
  # Tests a restore: creates a separate cluster, and leaves the original and its backups unchanged.
  drill: false

# Continuously copies another site's backups to the volume, instead of running brokers and controllers; see docs/reference/standby.md.
# The standby's pod takes its resources, placement and extras from broker, and its object store and credentials from backup.
standby:
  enabled: false
  # The name of the repository to follow, if the object store has several.
  repository: ""
  # Discards the records, schemas, snapshots and deleted topics that only this old site has.
  acceptDataLoss: false

networkPolicy:
  enabled: true
  # Pods of namespaces with these labels may be clients, beside those of the release's namespace.
  clientNamespaceLabels:
    kaas.dev/client: "true"
  # Who may reach external listeners, such as [{ipBlock: {cidr: 10.0.0.0/8}}]. Everyone if empty.
  # On node ports, clients may appear with a node's address; see docs/reference/kubernetes.md.
  externalFrom: []
  # Ports of the API server.
  apiServerPorts: [443, 6443]
  # Ports that brokers and a standby may reach if backup.url is set: those of the object store, and 80 for container and instance roles.
  backupPorts: [443, 80]

# Lets node drains evict only one broker, and one controller, at a time.
podDisruptionBudget:
  enabled: true

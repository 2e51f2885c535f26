apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkaclusters.kaas.dev
  labels:
    app.kubernetes.io/name: kaas
spec:
  group: kaas.dev
  scope: Namespaced
  names:
    kind: KafkaCluster
    listKind: KafkaClusterList
    plural: kafkaclusters
    singular: kafkacluster
    shortNames: [kaasc]
    categories: [kaas]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
        scale:
          specReplicasPath: .spec.replicas
          statusReplicasPath: .status.replicas
          labelSelectorPath: .status.selector
      additionalPrinterColumns:
        - name: Desired
          type: integer
          jsonPath: .spec.replicas
        - name: Brokers
          type: integer
          jsonPath: .status.brokers
          description: Brokers that have a session.
        - name: Controller
          type: string
          jsonPath: .status.controller
          priority: 1
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
        - name: Reason
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: >-
            The brokers on one shared volume. Its controller, which is deployed beside it, creates a StatefulSet,
            Services and a PodDisruptionBudget from it. Deleting it keeps the volume and all data.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: "size(self.metadata.name) <= 40"
              message: "the name may have at most 40 characters: pod and service names are derived from it"
            - rule: "self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
              message: "the name has to begin with a letter and contain no dots: service names are derived from it"
          properties:
            spec:
              type: object
              description: The desired state of the cluster.
              required: [storage]
              properties:
                replicas:
                  type: integer
                  format: int32
                  minimum: 0
                  maximum: 100
                  default: 3
                  description: >-
                    Number of brokers. Partitions are balanced across them, and a broker hands its partitions over
                    before it is removed. 0 hibernates the cluster: data and addresses are kept.
                workers:
                  type: integer
                  format: int32
                  minimum: 1
                  maximum: 64
                  description: >-
                    Event loops of each broker; 1 if it is not set. Each further worker listens 100 ports higher, and
                    its node ports are 100 higher too. Give each one a core and its own memory.
                image:
                  type: string
                  minLength: 1
                  description: Image of the brokers. Defaults to the controller's own image, if KAAS_IMAGE is set.
                imagePullPolicy:
                  type: string
                  enum: [Always, IfNotPresent, Never]
                  default: IfNotPresent
                  description: Pull policy of the image.
                backup:
                  type: object
                  description: The object store for backups and tiered segments. The other backup settings belong in config.
                  x-kubernetes-validations:
                    - rule: has(self.url) != has(self.claimName)
                      message: needs either url or claimName
                  properties:
                    url:
                      type: string
                      pattern: ^s3://[-\w.]+(/[-\w.=]+)*/?$
                      description: s3://BUCKET/PREFIX, in any S3-compatible object store.
                    claimName:
                      type: string
                      minLength: 1
                      description: A second ReadWriteMany claim, instead of a bucket. Brokers mount it at /backup.
                    secretName:
                      type: string
                      minLength: 1
                      description: A Secret with variables such as AWS_ACCESS_KEY_ID, AWS_REGION and AWS_ENDPOINT_URL.
                    serviceAccountName:
                      type: string
                      minLength: 1
                      description: The brokers' service account, if that gives them a role instead of keys; <cluster>-broker by default.
                    restore:
                      type: string
                      pattern: ^\w[-\w.=:/]*$
                      description: >-
                        Fills a new volume before the brokers start: latest, the ID of a backup, or the URL of a
                        repository. A volume that a broker has used is left alone.
                    drill:
                      type: boolean
                      description: With restore, makes a separate cluster, which leaves the original and its backups alone.
                storage:
                  type: object
                  description: >-
                    The one volume of all brokers and the controller. It must be ReadWriteMany; see kaas check-volume.
                  properties:
                    claimName:
                      type: string
                      minLength: 1
                      description: Name of a PersistentVolumeClaim that you create yourself.
                    class:
                      type: string
                      description: Storage class of the generated claim, <cluster>-data. If unset, the default class is used.
                    size:
                      x-kubernetes-int-or-string: true
                      pattern: ^[0-9]+(\.[0-9]+)?(k|[MGTPE]|[KMGTPE]i)?$
                      maxLength: 40
                      description: >-
                        Size of the generated claim. It may grow, where the storage class allows that; if not, the
                        condition VolumeApplied says so, and it can be set back.
                    accessModes:
                      type: array
                      minItems: 1
                      maxItems: 2
                      default: [ReadWriteMany]
                      x-kubernetes-list-type: set
                      description: >-
                        Access modes of the generated claim. ReadWriteOnce works only if all brokers and the controller
                        run on one node, as on a developer's machine.
                      items:
                        type: string
                        enum: [ReadWriteMany, ReadWriteOnce]
                    check:
                      type: boolean
                      default: true
                      description: >-
                        Whether to check that the volume meets kaas's requirements before each broker starts, which
                        takes about five seconds.
                  x-kubernetes-validations:
                    - rule: "has(self.claimName) != has(self.size)"
                      message: "set either claimName, to use an existing claim, or size, to create one"
                    - rule: "!has(self.claimName) || !has(self.class)"
                      message: "class is for a generated claim, and cannot be combined with claimName"
                    - rule: "has(self.claimName) == has(oldSelf.claimName) && (!has(self.claimName) || self.claimName == oldSelf.claimName)"
                      message: "the volume cannot be changed: the brokers would end up on different volumes"
                    - rule: "has(self.class) == has(oldSelf.class) && (!has(self.class) || self.class == oldSelf.class)"
                      message: "class cannot be changed: the claim already exists"
                    - rule: "self.accessModes == oldSelf.accessModes"
                      message: "accessModes cannot be changed: the claim already exists"
                listeners:
                  type: array
                  minItems: 1
                  maxItems: 8
                  description: Where brokers listen.
                  default: [{ name: plain, port: 9092, type: internal }]
                  # If lists were merged, a server-side apply of other listeners would leave the default one open.
                  x-kubernetes-list-type: atomic
                  x-kubernetes-validations:
                    - rule: "self.all(a, self.exists_one(b, b.name == a.name))"
                      message: "each listener needs a name of its own"
                    - rule: "self.all(a, self.exists_one(b, b.port == a.port))"
                      message: "each listener needs a port of its own"
                    - rule: "self.exists(listener, listener.type == 'internal')"
                      message: "one listener has to be internal: brokers reach each other by it"
                  items:
                    type: object
                    required: [name, port]
                    properties:
                      name:
                        type: string
                        pattern: ^[a-z][a-z0-9]*$
                        maxLength: 11
                        description: The listener's name. Broker settings use it in upper case.
                        x-kubernetes-validations:
                          - rule: "self != 'health'"
                            message: "health is the name of the port of the health checks"
                      port:
                        type: integer
                        format: int32
                        minimum: 1024
                        maximum: 65535
                        description: Port of the listener. 9980 is reserved for health checks.
                        x-kubernetes-validations:
                          - rule: "self != 9980"
                            message: "9980 is the port of the health checks"
                      type:
                        type: string
                        enum: [internal, loadbalancer, nodeport]
                        default: internal
                        description: >-
                          internal for clients in this Kubernetes cluster; loadbalancer gives each broker a Service with an
                          address of its own that can be reached from outside; nodeport gives each broker a port of its
                          own on the nodes.
                      tls:
                        type: boolean
                        description: Whether connections are encrypted. Clients trust ca.crt of the Secret <cluster>-cluster-ca-cert.
                      authentication:
                        type: object
                        description: How clients authenticate. Without it, they are the user ANONYMOUS.
                        required: [type]
                        properties:
                          type:
                            type: string
                            enum: [scram-sha-256, scram-sha-512, tls, oauth]
                            description: oauth needs the settings sasl.oauthbearer.* in config.
                      allowAnonymous:
                        type: boolean
                        description: Permits an external listener without authentication, which admits whoever reaches it.
                      configuration:
                        type: object
                        description: Details of TLS.
                        properties:
                          brokerCertChainAndKey:
                            type: object
                            description: A certificate of your own, instead of one that the controller issues.
                            required: [secretName, certificate, key]
                            properties:
                              secretName: { type: string, minLength: 1, description: Name of the Secret. }
                              certificate: { type: string, minLength: 1, description: Its key for the PEM chain. }
                              key: { type: string, minLength: 1, description: Its key for the PEM private key. }
                      nodePort:
                        type: integer
                        format: int32
                        minimum: 1
                        maximum: 65535
                        description: >-
                          Port of broker 0 on the nodes, for a nodeport listener; broker N has nodePort + N. It has to
                          be in the range that the API server gives to node ports, 30000 to 32767 by default.
                      bootstrap:
                        type: object
                        description: The bootstrap Service of an external listener.
                        properties:
                          host:
                            type: string
                            minLength: 1
                            description: Its DNS name, for status.bootstrap.
                          nodePort:
                            type: integer
                            format: int32
                            minimum: 1
                            maximum: 65535
                            description: Its port on the nodes; any free one by default.
                          annotations:
                            type: object
                            description: Added to the listener's annotations.
                            additionalProperties: { type: string }
                      advertisedHost:
                        type: string
                        minLength: 1
                        maxLength: 253
                        description: >-
                          The advertised host of an external listener. $(POD_INDEX) in it stands for the broker's
                          number, as in broker-$(POD_INDEX).example.org, and $(HOST_IP) for the address of the broker's
                          node. Defaults to the address of the broker's load balancer, or that of the broker's node.
                      annotations:
                        type: object
                        description: Annotations for the Services of an external listener, such as those that name DNS records.
                        additionalProperties: { type: string }
                    x-kubernetes-validations:
                      - rule: "self.type != 'internal' || !has(self.advertisedHost)"
                        message: "advertisedHost is for external listeners"
                      - rule: "self.type != 'internal' || !has(self.bootstrap)"
                        message: "bootstrap is for external listeners"
                      - rule: "(self.type == 'nodeport') == has(self.nodePort)"
                        message: "nodePort is needed by, and only by, nodeport listeners"
                      - rule: "has(self.tls) && self.tls || !has(self.configuration) && (!has(self.authentication) || self.authentication.type != 'tls')"
                        message: "certificates need tls: true"
                      - rule: "self.type == 'internal' || has(self.authentication) || has(self.allowAnonymous) && self.allowAnonymous"
                        message: "an external listener needs authentication, or allowAnonymous: true to admit whoever reaches it"
                authorization:
                  type: object
                  description: Enforces ACLs. Without it, every client may do everything.
                  required: [type]
                  properties:
                    type: { type: string, enum: [simple], description: By access control lists. }
                    superUsers:
                      type: array
                      description: Users who may do everything, such as admin or CN=admin.
                      items: { type: string, pattern: "^[^;]+$" }
                config:
                  type: object
                  description: >-
                    Settings of all brokers by Kafka's names, such as log.retention.hours: 24. A change restarts the
                    brokers one after the other.
                  x-kubernetes-preserve-unknown-fields: true
                resources:
                  type: object
                  description: Resource requests and limits of each broker's container.
                  x-kubernetes-preserve-unknown-fields: true
                rollout:
                  type: object
                  description: How brokers are replaced.
                  default: {}
                  properties:
                    maxUnavailable:
                      type: integer
                      format: int32
                      minimum: 1
                      default: 1
                      description: How many brokers may be unavailable at a time while nodes are drained.
                    terminationGracePeriodSeconds:
                      type: integer
                      format: int64
                      minimum: 10
                      maximum: 86400
                      default: 120
                      description: How long a broker may take to hand over its partitions before it is killed.
                logLevel:
                  type: string
                  enum: [debug, info, warn, error]
                  default: info
                  description: Minimum log level of the brokers.
                template:
                  type: object
                  description: Customizes the generated Kubernetes objects.
                  properties:
                    pod:
                      type: object
                      description: The brokers' pods.
                      properties:
                        metadata:
                          type: object
                          description: Metadata of the pods.
                          properties:
                            labels:
                              type: object
                              description: More labels of the pods.
                              additionalProperties: { type: string }
                            annotations:
                              type: object
                              description: Annotations of the pods.
                              additionalProperties: { type: string }
                        nodeSelector:
                          type: object
                          description: Labels of nodes that brokers may run on.
                          additionalProperties: { type: string }
                        tolerations:
                          type: array
                          description: Taints that brokers tolerate.
                          items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        affinity:
                          type: object
                          description: Affinity rules of the pods.
                          x-kubernetes-preserve-unknown-fields: true
                        topologySpreadConstraints:
                          type: array
                          description: Replaces the default spread over nodes. labelSelector defaults to the brokers.
                          items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        volumes:
                          type: array
                          description: More volumes, for container.volumeMounts.
                          items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        imagePullSecrets:
                          type: array
                          description: Secrets for pulling the image.
                          items:
                            type: object
                            properties:
                              name: { type: string, description: Name of the Secret. }
                        priorityClassName:
                          type: string
                          description: Priority class of the pods.
                        securityContext:
                          type: object
                          description: Security context of the pods. Privileges are minimal, and only the IDs can be changed.
                          properties:
                            assignedByPlatform:
                              type: boolean
                              description: Set no user or group, because the platform assigns them, as OpenShift does.
                            runAsUser:
                              type: integer
                              format: int64
                              minimum: 1
                              description: User of the brokers; 65532 by default.
                            runAsGroup:
                              type: integer
                              format: int64
                              minimum: 0
                              description: Group of the brokers; 65532 by default.
                            fsGroup:
                              type: integer
                              format: int64
                              minimum: 0
                              default: 65532
                              description: Group that owns the volume's files.
                    container:
                      type: object
                      description: The brokers' container.
                      properties:
                        env:
                          type: array
                          description: More environment variables.
                          items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        volumeMounts:
                          type: array
                          description: More mounts.
                          items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                    bootstrapService:
                      type: object
                      description: The bootstrap Service.
                      properties:
                        metadata:
                          type: object
                          description: Metadata of the Service.
                          properties:
                            annotations:
                              type: object
                              description: Annotations of the Service.
                              additionalProperties: { type: string }
                topicOperator:
                  type: object
                  description: How topics and KafkaTopic resources are kept in sync.
                  default: {}
                  properties:
                    createResources:
                      type: boolean
                      default: false
                      description: >-
                        Whether topics that clients create appear as KafkaTopics. These follow their topic: they are
                        removed when a client deletes it, and show what clients alter.
                    deletionPolicy:
                      type: string
                      enum: [Delete, Retain]
                      default: Delete
                      description: Whether a topic is deleted with its KafkaTopic, if that sets no deletion policy.
            status:
              type: object
              description: The state that the controller last observed.
              default:
                conditions:
                  - type: Ready
                    status: Unknown
                    reason: NoController
                    message: >-
                      no controller has seen this resource; its name must match the cluster of
                      a running controller in this namespace; if it does, check that the controller's pods
                      run (kubectl get pods), and see their /healthz
                    lastTransitionTime: "1970-01-01T00:00:00Z"
              properties:
                replicas:
                  type: integer
                  format: int32
                  description: Current number of pods.
                selector:
                  type: string
                  description: Label selector of the pods.
                brokers:
                  type: integer
                  format: int32
                  description: Brokers that have a session on the volume.
                controller:
                  type: string
                  description: The active controller.
                bootstrap:
                  type: array
                  description: Bootstrap addresses, by listener. Unknown addresses and node addresses are omitted.
                  items:
                    type: object
                    properties:
                      name: { type: string, description: The listener. }
                      address: { type: string, description: Host and port. }
                observedGeneration:
                  type: integer
                  format: int64
                  description: The generation of the resource that was observed.
                conditions:
                  type: array
                  description: >-
                    Ready is True when all brokers serve; Reconciling while pods are being replaced; RolloutBlocked when
                    that makes no progress, with the reason. Accepted is False if the spec is refused as a whole, and
                    Stalled is True if waiting will not change that. VolumeApplied, ServicesApplied,
                    DisruptionBudgetApplied and BrokersApplied report each kind of object.
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, lastTransitionTime, reason, message]
                    properties:
                      type: { type: string, description: Type of the condition. }
                      status: { type: string, enum: ["True", "False", "Unknown"], description: Its status. }
                      reason: { type: string, description: "Machine-readable reason." }
                      message: { type: string, description: "Human-readable explanation." }
                      lastTransitionTime: { type: string, format: date-time, description: Last status change. }
                      observedGeneration:
                        type: integer
                        format: int64
                        description: The generation of the resource that was observed.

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
            The brokers on one shared volume. Its controller, which is deployed beside it, makes a StatefulSet, Services and
            a PodDisruptionBudget of it. Deleting it leaves the volume and all data alone.
          type: object
          required: [spec]
          x-kubernetes-validations:
            - rule: "size(self.metadata.name) <= 40"
              message: "the name may have 40 characters: names of pods and services are made of it"
            - rule: "self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
              message: "the name has to begin with a letter and to be without dots: names of services are made of it"
          properties:
            spec:
              type: object
              description: What the cluster shall be.
              required: [storage]
              properties:
                replicas:
                  type: integer
                  format: int32
                  minimum: 0
                  maximum: 100
                  default: 3
                  description: >-
                    Number of brokers. Each leads its share of the partitions; a broker that goes hands over what it leads
                    before. 0 hibernates the cluster: data and addresses are kept.
                workers:
                  type: integer
                  format: int32
                  minimum: 1
                  maximum: 64
                  description: >-
                    Event loops of each broker; 1 if it is not set. Each further worker listens 100 ports higher, and its
                    node ports are 100 higher too. Give each one a core and its own share of memory.
                image:
                  type: string
                  minLength: 1
                  description: Image of the brokers; the one that the controller runs, if it is told (KAAS_IMAGE).
                imagePullPolicy:
                  type: string
                  enum: [Always, IfNotPresent, Never]
                  default: IfNotPresent
                  description: When nodes fetch the image.
                backup:
                  type: object
                  description: Where backups and tiered segments go. The other backup settings belong in config.
                  x-kubernetes-validations:
                    - rule: has(self.url) != has(self.claimName)
                      message: needs either url or claimName
                  properties:
                    url:
                      type: string
                      pattern: ^s3://[-\w.]+(/[-\w.=]+)*/?$
                      description: s3://BUCKET/PREFIX, in any S3-compatible store.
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
                    The one volume of all brokers and the controller. It must be ReadWriteMany; see kaas admin check-volume.
                  properties:
                    claimName:
                      type: string
                      minLength: 1
                      description: A PersistentVolumeClaim that is there, or will be.
                    class:
                      type: string
                      description: Class of a claim that is made, named <cluster>-data; the default class where it is not said.
                    size:
                      x-kubernetes-int-or-string: true
                      pattern: ^[0-9]+(\.[0-9]+)?(k|[MGTPE]|[KMGTPE]i)?$
                      maxLength: 40
                      description: >-
                        Size of the claim that is made. It may grow, where the storage class allows that; if not, the
                        condition VolumeApplied says so, and it can be set back.
                    accessModes:
                      type: array
                      minItems: 1
                      maxItems: 2
                      default: [ReadWriteMany]
                      x-kubernetes-list-type: set
                      description: >-
                        How the claim that is made may be mounted. ReadWriteOnce does only where all brokers and the
                        controller run on one node, as on a developer's machine.
                      items:
                        type: string
                        enum: [ReadWriteMany, ReadWriteOnce]
                    check:
                      type: boolean
                      default: true
                      description: >-
                        Whether a broker starts only after the volume has shown that it keeps what kaas needs of it, which
                        takes some five seconds.
                  x-kubernetes-validations:
                    - rule: "has(self.claimName) != has(self.size)"
                      message: "say either claimName, for a claim that is there, or size, for one that is made"
                    - rule: "!has(self.claimName) || !has(self.class)"
                      message: "class is for a claim that is made; claimName names one that is there"
                    - rule: "has(self.claimName) == has(oldSelf.claimName) && (!has(self.claimName) || self.claimName == oldSelf.claimName)"
                      message: "the volume cannot be changed: some brokers would be on another one than the others"
                    - rule: "has(self.class) == has(oldSelf.class) && (!has(self.class) || self.class == oldSelf.class)"
                      message: "class cannot be changed: the claim is there"
                    - rule: "self.accessModes == oldSelf.accessModes"
                      message: "accessModes cannot be changed: the claim is there"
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
                        description: The listener's name; brokers know it in capitals.
                        x-kubernetes-validations:
                          - rule: "self != 'health'"
                            message: "health is the name of the port of the health checks"
                      port:
                        type: integer
                        format: int32
                        minimum: 1024
                        maximum: 65535
                        description: Port of the listener. 9980 is taken, by health checks.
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
                        description: How clients log in. Without it, they are the user ANONYMOUS.
                        required: [type]
                        properties:
                          type:
                            type: string
                            enum: [scram-sha-256, scram-sha-512, tls, oauth]
                            description: oauth needs the settings sasl.oauthbearer.* in config.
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
                          Port of broker 0 on the nodes, for a nodeport listener; broker N has nodePort + N. It has to be in
                          the range that the API server gives to node ports, 30000 to 32767 if nobody changed that.
                      bootstrap:
                        type: object
                        description: The one Service where clients of a listener for the outside begin.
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
                          What clients of a listener for the outside are told to connect to. $(POD_INDEX) in it stands for the
                          broker's number, as in broker-$(POD_INDEX).example.org, and $(HOST_IP) for the address of the
                          broker's node. Where this is not said, clients are told the address that the broker's load balancer
                          was given, or that of the broker's node.
                      annotations:
                        type: object
                        description: For the Services of a listener for the outside, such as those that name DNS records.
                        additionalProperties: { type: string }
                    x-kubernetes-validations:
                      - rule: "self.type != 'internal' || !has(self.advertisedHost)"
                        message: "advertisedHost is for listeners for the outside"
                      - rule: "self.type != 'internal' || !has(self.bootstrap)"
                        message: "bootstrap is for listeners for the outside"
                      - rule: "(self.type == 'nodeport') == has(self.nodePort)"
                        message: "nodePort is needed by, and only by, nodeport listeners"
                      - rule: "has(self.tls) && self.tls || !has(self.configuration) && (!has(self.authentication) || self.authentication.type != 'tls')"
                        message: "certificates need tls: true"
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
                  description: Requests and limits of each broker's container, as pods have them.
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
                      description: How many brokers may be away at a time for the sake of nodes that are drained.
                    terminationGracePeriodSeconds:
                      type: integer
                      format: int64
                      minimum: 10
                      maximum: 86400
                      default: 120
                      description: How long a broker may take to hand over what it leads before it is killed.
                logLevel:
                  type: string
                  enum: [debug, info, warn, error]
                  default: info
                  description: Least level that brokers log.
                template:
                  type: object
                  description: What else the objects that are made shall have, in Kubernetes' own words.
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
                          description: Where brokers would rather run.
                          x-kubernetes-preserve-unknown-fields: true
                        topologySpreadConstraints:
                          type: array
                          description: Replaces the spread over nodes. labelSelector defaults to the brokers.
                          items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        volumes:
                          type: array
                          description: More volumes, for container.volumeMounts.
                          items: { type: object, x-kubernetes-preserve-unknown-fields: true }
                        imagePullSecrets:
                          type: array
                          description: Secrets with which nodes fetch the image.
                          items:
                            type: object
                            properties:
                              name: { type: string, description: Name of the Secret. }
                        priorityClassName:
                          type: string
                          description: Whom brokers give way to, and who gives way to them.
                        securityContext:
                          type: object
                          description: The pods' rights. They are as narrow as can be; only the ids may be chosen.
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
                      description: The Service where clients begin.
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
                  description: How topics and KafkaTopic resources follow each other.
                  default: {}
                  properties:
                    createResources:
                      type: boolean
                      default: false
                      description: >-
                        Whether topics that clients make appear as resources. These follow their topic: they go when a
                        client deletes it, and show what clients alter.
                    deletionPolicy:
                      type: string
                      enum: [Delete, Retain]
                      default: Delete
                      description: What becomes of topics whose resource is deleted, where the resource does not say.
            status:
              type: object
              description: What the controller last saw.
              default:
                conditions:
                  - type: Ready
                    status: Unknown
                    reason: NoController
                    message: >-
                      no controller has seen this resource; its name must match the cluster of
                      a running controller in this namespace; if it does, see /healthz of that controller
                    lastTransitionTime: "1970-01-01T00:00:00Z"
              properties:
                replicas:
                  type: integer
                  format: int32
                  description: Pods that there are.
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
                  description: Where clients begin, by listener; without those whose addresses are not known, or are those of nodes.
                  items:
                    type: object
                    properties:
                      name: { type: string, description: The listener. }
                      address: { type: string, description: Host and port. }
                observedGeneration:
                  type: integer
                  format: int64
                  description: The generation of the resource that this is about.
                conditions:
                  type: array
                  description: >-
                    Ready is True when all brokers serve; Reconciling while pods are being replaced; RolloutBlocked when that
                    does not go on, with the reason. Accepted is False if the spec is refused as a whole, and Stalled is
                    True if waiting will not change that. VolumeApplied, ServicesApplied, DisruptionBudgetApplied and
                    BrokersApplied report each kind of object.
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, lastTransitionTime, reason, message]
                    properties:
                      type: { type: string, description: What this is about. }
                      status: { type: string, enum: ["True", "False", "Unknown"], description: Whether it is so. }
                      reason: { type: string, description: "Why, in one word." }
                      message: { type: string, description: "Why, in full." }
                      lastTransitionTime: { type: string, format: date-time, description: Since when. }
                      observedGeneration:
                        type: integer
                        format: int64
                        description: The generation of the resource that this is about.

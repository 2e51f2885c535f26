apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkatopics.kaas.dev
  labels:
    app.kubernetes.io/name: kaas
spec:
  group: kaas.dev
  scope: Namespaced
  names:
    kind: KafkaTopic
    listKind: KafkaTopicList
    plural: kafkatopics
    singular: kafkatopic
    shortNames: [kaast]
    categories: [kaas]
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Cluster
          type: string
          jsonPath: .metadata.labels.kaas\.dev/cluster
        - name: Topic
          type: string
          jsonPath: .status.topicName
        - name: Partitions
          type: integer
          jsonPath: .status.partitions
        - name: Deletion
          type: string
          jsonPath: .status.deletionPolicy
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
            A topic of the KafkaCluster that the label kaas.dev/cluster names. The controller of that cluster creates
            it, keeps its number of partitions and its settings in sync with the spec, and deletes it with the resource.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              description: The desired state of the topic.
              x-kubernetes-validations:
                - rule: "has(self.topicName) == has(oldSelf.topicName) && (!has(self.topicName) || self.topicName == oldSelf.topicName)"
                  message: "topicName cannot be changed: make another KafkaTopic"
                - rule: "!has(oldSelf.partitions) || (has(self.partitions) && self.partitions >= oldSelf.partitions)"
                  message: "partitions cannot be decreased: records would be lost"
              properties:
                topicName:
                  type: string
                  description: >-
                    The topic's name, where it differs from the resource's: topics may have capitals and underscores. It
                    cannot be changed afterwards.
                  minLength: 1
                  maxLength: 249
                  pattern: ^[a-zA-Z0-9._-]+$
                  x-kubernetes-validations:
                    - rule: "self != '.' && self != '..'"
                      message: "a topic cannot be called . or .."
                partitions:
                  type: integer
                  format: int32
                  minimum: 1
                  maximum: 10000
                  description: >-
                    Number of partitions; the cluster's num.partitions by default. It may be raised, which adds empty
                    partitions, but not lowered.
                replicas:
                  type: integer
                  format: int32
                  minimum: 1
                  maximum: 32767
                  description: >-
                    The replication factor that a new topic reports; later changes have no effect. Each partition has one copy,
                    on the shared volume.
                config:
                  type: object
                  description: >-
                    Settings by Kafka's names, such as retention.ms: 86400000. Settings that are not listed have the
                    cluster's default. Without config, settings are left as they are.
                  x-kubernetes-preserve-unknown-fields: true
                deletionPolicy:
                  type: string
                  enum: [Delete, Retain]
                  description: >-
                    What becomes of the topic, with all its records, when this resource is deleted. Defaults to the
                    KafkaCluster's topicOperator.deletionPolicy. status.deletionPolicy shows the result.
            status:
              type: object
              description: The state that the controller last observed.
              default:
                conditions:
                  - type: Ready
                    status: Unknown
                    reason: NoController
                    message: >-
                      no controller has seen this resource; its label kaas.dev/cluster must match the cluster of
                      a running controller in this namespace; if it does, check that the controller's pods
                      run (kubectl get pods), and see their /healthz
                    lastTransitionTime: "1970-01-01T00:00:00Z"
              properties:
                topicName:
                  type: string
                  description: The topic's name.
                topicId:
                  type: string
                  description: The id of the topic. A recreated topic has a new id.
                partitions:
                  type: integer
                  format: int32
                  description: How many partitions the topic has.
                deletionPolicy:
                  type: string
                  enum: [Delete, Retain]
                  description: What becomes of the topic if this resource is deleted while a controller runs.
                observedGeneration:
                  type: integer
                  format: int64
                  description: The generation of the resource that was observed.
                conditions:
                  type: array
                  description: >-
                    Ready is True when the topic matches the spec; otherwise its reason and message say what is wrong.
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

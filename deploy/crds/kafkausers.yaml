apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kafkausers.kaas.dev
  labels:
    app.kubernetes.io/name: kaas
spec:
  group: kaas.dev
  scope: Namespaced
  names:
    kind: KafkaUser
    listKind: KafkaUserList
    plural: kafkausers
    singular: kafkauser
    shortNames: [kaasu]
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
        - name: Authentication
          type: string
          jsonPath: .spec.authentication.type
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
        - name: Enforced
          type: string
          jsonPath: .status.conditions[?(@.type=="Enforced")].status
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
      schema:
        openAPIV3Schema:
          description: >-
            A user of the KafkaCluster that the label kaas.dev/cluster names. The condition Enforced says whether the
            brokers are set up to enforce it.
          type: object
          required: [spec]
          properties:
            spec:
              type: object
              description: The user's authentication, ACLs and quotas.
              properties:
                authentication:
                  type: object
                  description: How the user authenticates.
                  required: [type]
                  properties:
                    type:
                      type: string
                      enum: [scram-sha-256, scram-sha-512, tls, tls-external]
                      description: >-
                        scram-sha-256 and scram-sha-512 by a password, tls by a certificate that the cluster issues,
                        tls-external by one from an external CA.
                    password:
                      type: object
                      description: Source of the password. If unset, a password is generated.
                      required: [valueFrom]
                      properties:
                        valueFrom:
                          type: object
                          required: [secretKeyRef]
                          properties:
                            secretKeyRef:
                              type: object
                              description: >-
                                The Secret, in this namespace, and the key in it. Its annotation kaas.dev/password-for
                                must list this user.
                              required: [name, key]
                              properties:
                                name: { type: string, minLength: 1, description: Name of the Secret. }
                                key: { type: string, minLength: 1, description: Key in the Secret. }
                  x-kubernetes-validations:
                    - rule: "!has(self.password) || self.type.startsWith('scram-')"
                      message: "a password is for scram-sha-256 and scram-sha-512 only"
                authorization:
                  type: object
                  description: The user's ACLs. Anything that they do not allow is denied.
                  required: [type, acls]
                  properties:
                    type:
                      type: string
                      enum: [simple]
                      description: By access control lists.
                    acls:
                      type: array
                      maxItems: 500
                      description: Each rule allows, or denies, operations on resources.
                      items:
                        type: object
                        required: [resource]
                        x-kubernetes-validations:
                          - rule: "has(self.operation) != has(self.operations)"
                            message: "set either operations or operation"
                        properties:
                          type:
                            type: string
                            enum: [allow, deny]
                            default: allow
                            description: A rule that denies wins over those that allow.
                          host:
                            type: string
                            default: "*"
                            description: The address or CIDR range that the rule is for; all with *.
                          resource:
                            type: object
                            description: The resource that the rule applies to.
                            required: [type]
                            properties:
                              type:
                                type: string
                                enum: [topic, group, cluster, transactionalId]
                                description: The kind of resource.
                              name:
                                type: string
                                description: Its name or prefix; all with *. A cluster has no name.
                              patternType:
                                type: string
                                enum: [literal, prefix]
                                default: literal
                                description: Whether name is a literal name or a prefix.
                            x-kubernetes-validations:
                              - rule: "(self.type == 'cluster') != has(self.name)"
                                message: "all resources but the cluster have a name"
                          operation:
                            type: string
                            description: A single operation, as in Strimzi's older resources.
                            enum:
                              - Read
                              - Write
                              - Create
                              - Delete
                              - Alter
                              - Describe
                              - ClusterAction
                              - AlterConfigs
                              - DescribeConfigs
                              - IdempotentWrite
                              - All
                          operations:
                            type: array
                            minItems: 1
                            maxItems: 20
                            description: What the rule allows or denies.
                            items:
                              type: string
                              enum:
                                - Read
                                - Write
                                - Create
                                - Delete
                                - Alter
                                - Describe
                                - ClusterAction
                                - AlterConfigs
                                - DescribeConfigs
                                - IdempotentWrite
                                - All
                template:
                  type: object
                  description: secret.metadata.labels and secret.metadata.annotations are added to the user's Secret.
                  x-kubernetes-preserve-unknown-fields: true
                quotas:
                  type: object
                  description: >-
                    The user's quotas on each broker, for all its clients together, whatever their client ids. They are
                    the quotas that kafka-configs shows, and are removed with this resource. Those of a KafkaUser called
                    anonymous, without authentication, apply to all unauthenticated clients.
                  properties:
                    producerByteRate:
                      type: integer
                      format: int64
                      minimum: 1
                      description: Bytes per second that the user may write to each broker.
                    consumerByteRate:
                      type: integer
                      format: int64
                      minimum: 1
                      description: Bytes per second that the user may read from each broker.
                    requestPercentage:
                      type: integer
                      minimum: 1
                      description: Share of a broker's time, in percent of one thread.
                    controllerMutationRate:
                      type: number
                      minimum: 0
                      exclusiveMinimum: true
                      description: Partitions that the user may create and delete per second.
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
                username:
                  type: string
                  description: The name that brokers know the user by.
                secret:
                  type: string
                  description: The Secret with the password or certificate.
                observedGeneration:
                  type: integer
                  format: int64
                  description: The generation of the resource that was observed.
                conditions:
                  type: array
                  description: >-
                    Ready is True when the user is stored. Enforced is True when brokers enforce all of it, and says
                    what they do not enforce otherwise.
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

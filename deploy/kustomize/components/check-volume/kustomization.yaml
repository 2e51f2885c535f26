# A broker starts only on a volume that meets kaas's requirements. The check takes about five seconds at each start, and
# may run beside brokers that serve.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: kaas-broker
    patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: kaas-broker
      spec:
        template:
          spec:
            initContainers:
              - name: check-volume
                image: kaas
                imagePullPolicy: IfNotPresent
                args:
                  - admin
                  - check-volume
                  - /data
                  - --seconds=5
                resources:
                  requests:
                    cpu: 100m
                    memory: 256Mi
                  limits:
                    memory: 512Mi
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities:
                    drop:
                      - ALL
                volumeMounts:
                  - name: data
                    mountPath: /data

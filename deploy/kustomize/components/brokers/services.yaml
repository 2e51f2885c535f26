# A name for each broker: kaas-broker-0.kaas-brokers.kaas.svc. It has to work before a broker is ready, since it gets its
# partitions before, and while it stops, since it serves those that have not moved yet.
apiVersion: v1
kind: Service
metadata:
  name: kaas-brokers
  labels:
    app.kubernetes.io/component: broker
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kaas
    app.kubernetes.io/instance: kaas
    app.kubernetes.io/component: broker
  ports:
    - name: kafka
      port: 9092
      targetPort: kafka
---
# The bootstrap Service: any broker that is ready.
apiVersion: v1
kind: Service
metadata:
  name: kaas-bootstrap
  labels:
    app.kubernetes.io/component: bootstrap
spec:
  ipFamilyPolicy: PreferDualStack
  selector:
    app.kubernetes.io/name: kaas
    app.kubernetes.io/instance: kaas
    app.kubernetes.io/component: broker
  ports:
    - name: kafka
      port: 9092
      targetPort: kafka
    - name: schema-registry
      port: 8081
      targetPort: 8081

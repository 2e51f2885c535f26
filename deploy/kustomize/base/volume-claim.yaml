# The one volume of all brokers and controllers. It holds every record: deleting the claim may delete them.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kaas-data
  labels:
    kaas.dev/storage: "true"
spec:
  accessModes:
    - ReadWriteMany
  resources:
    requests:
      storage: 100Gi

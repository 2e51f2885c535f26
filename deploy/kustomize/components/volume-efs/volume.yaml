apiVersion: v1
kind: PersistentVolume
metadata:
  name: kaas-data
  labels:
    kaas.dev/storage: "true"
spec:
  # EFS grows by itself; the API wants a number.
  capacity:
    storage: 100Gi
  accessModes:
    - ReadWriteMany
  persistentVolumeReclaimPolicy: Retain
  storageClassName: ""
  claimRef:
    apiVersion: v1
    kind: PersistentVolumeClaim
    namespace: kaas
    name: kaas-data
  csi:
    driver: efs.csi.aws.com
    volumeHandle: fs-00000000000000000::fsap-00000000000000000
    volumeAttributes:
      encryptInTransit: "true"
  # The driver mounts with NFS 4.1 and `hard` by itself.
  mountOptions:
    - noresvport

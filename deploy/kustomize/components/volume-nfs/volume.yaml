apiVersion: v1
kind: PersistentVolume
metadata:
  name: kaas-data
  labels:
    kaas.dev/storage: "true"
spec:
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
  nfs:
    server: nfs.example.org
    path: /export/kaas
  mountOptions:
    # Wait for a server that is unavailable. With `soft`, a write that had no answer in time fails, though it may have happened.
    - hard
    # Sessions: a rename or an exclusive create that is sent again is not carried out again. Before 4.1 the second answer
    # to an exclusive create can be "exists", and nobody has won. Turn delegations off on the server.
    - nfsvers=4.1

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
    # Wait for a server that is away. With `soft`, a write that had no answer in time fails, though it may have happened.
    - hard
    # Sessions: a rename or an exclusive create that is sent again is not carried out again. Before 4.1 the second answer
    # to an exclusive create can be "exists", and nobody has won.
    - nfsvers=4.1
    - proto=tcp
    - timeo=600
    - retrans=2
    # Ask the server each time how a file or folder is. What is cached otherwise for up to a minute are the names in a
    # folder and the sizes of files, which is what a broker takes a partition over by. Not `noac`: that makes each write
    # wait for the server, too, where kaas syncs once for many.
    - actimeo=0
    # Never remember that a name is missing: a server whose time stamps are coarse can change a folder twice in one tick.
    - lookupcache=positive
    - noatime

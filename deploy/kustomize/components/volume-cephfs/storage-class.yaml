apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: kaas-cephfs
  labels:
    kaas.dev/storage: "true"
provisioner: rook-ceph.cephfs.csi.ceph.com
reclaimPolicy: Retain
allowVolumeExpansion: true
parameters:
  clusterID: rook-ceph
  fsName: kaas
  pool: kaas-replicated
  mounter: kernel
  # Clients of CephFS see each other's changes at once: what one may cache, the others are asked to give back. `wsync` has
  # a create or removal answered by the server before it returns; kernels make some of them asynchronous otherwise.
  kernelMountOptions: wsync,noatime
  csi.storage.k8s.io/provisioner-secret-name: rook-csi-cephfs-provisioner
  csi.storage.k8s.io/provisioner-secret-namespace: rook-ceph
  csi.storage.k8s.io/controller-expand-secret-name: rook-csi-cephfs-provisioner
  csi.storage.k8s.io/controller-expand-secret-namespace: rook-ceph
  csi.storage.k8s.io/node-stage-secret-name: rook-csi-cephfs-node
  csi.storage.k8s.io/node-stage-secret-namespace: rook-ceph

# Further fields that hold an image name.
images:
  - kind: KafkaCluster
    path: spec/image

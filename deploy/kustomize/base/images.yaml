# Further fields that hold an image name.
images:
  - kind: Deployment
    path: spec/template/spec/containers/env/value

# See docs/kubernetes.md for how to install these manifests.
apiVersion: v1
kind: Namespace
metadata:
  name: tidings
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted

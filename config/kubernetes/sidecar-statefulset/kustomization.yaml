# The same as ../sidecar, as a StatefulSet.
resources: [../sidecar]
components: [../statefulset]

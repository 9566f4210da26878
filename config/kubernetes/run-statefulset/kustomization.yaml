# The same as ../run, as a StatefulSet.
resources: [../run]
components: [../statefulset]

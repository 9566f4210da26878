# The preStop hook of the app. Kubernetes stops the app before its sidecar, so the app waits here until the drain is over.
# A patch would need the name of the app's container, or would remove its postStart hook. So kustomization.yaml copies this one.
apiVersion: local/v1
kind: AppHook
metadata:
  name: ringside
  annotations: {config.kubernetes.io/local-config: "true"}
preStop:
  httpGet: {path: /v1/drained, port: 7610}

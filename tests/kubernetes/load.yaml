# The clients of shop/load.go.
apiVersion: v1
kind: Pod
metadata: {name: load}
spec:
  restartPolicy: Never
  containers:
    - name: load
      image: shop:local
      args: [load, $(SHOP_SERVICE_HOST)]
      resources:
        requests: {cpu: 100m}
      readinessProbe: {tcpSocket: {port: 8000}, periodSeconds: 1}
      securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}

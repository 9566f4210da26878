# The store that the examples of config/kubernetes name. Its data ends with it.
apiVersion: v1
kind: Pod
metadata: {name: postgres, labels: {app: postgres}}
spec:
  containers:
    - name: postgres
      image: postgres-of-shop:local
      resources:
        requests: {cpu: 200m} # without a request, it would get almost no time on a busy machine
      readinessProbe: {tcpSocket: {port: 5432}, periodSeconds: 1}
      securityContext: {runAsNonRoot: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, seccompProfile: {type: RuntimeDefault}}
---
apiVersion: v1
kind: Service
metadata: {name: postgres}
spec:
  selector: {app: postgres}
  ports: [{port: 5432}]

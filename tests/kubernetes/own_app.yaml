# Somebody's own app. None of its names is one of the examples. It has an init container, a hook and a second container.
apiVersion: apps/v1
kind: Deployment
metadata: {name: game-rooms}
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: game-server}
  template:
    metadata:
      labels: {app.kubernetes.io/name: game-server}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1234, seccompProfile: {type: RuntimeDefault}}
      initContainers:
        - name: migrate
          image: shop-with-ringside:local
          command: [ringside, --version]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      containers:
        - name: server
          image: shop-with-ringside:local
          lifecycle: {postStart: {exec: {command: [ringside, --version]}}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        - name: exporter
          image: pause:local
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
---
apiVersion: v1
kind: Service
metadata: {name: rooms}
spec:
  selector: {app.kubernetes.io/name: game-server}
  ports: [{port: 80, targetPort: 3000}]

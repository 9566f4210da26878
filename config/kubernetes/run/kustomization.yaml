# One container in a Deployment: `ringside run` starts the app, and stops it after the drain. So no hooks are needed.
# The Dockerfile of the app has `COPY --from=ringside:local /usr/local /usr/local`.
resources: [../sidecar]
patches:
  # The container of the sidecar, with its settings, probes and volumes, takes the place of the app's.
  - target: {kind: Deployment}
    patch: |
      - {op: remove, path: /spec/template/spec/containers/0}
      - {op: move, from: /spec/template/spec/initContainers/0, path: /spec/template/spec/containers/0}
      - {op: remove, path: /spec/template/spec/initContainers}
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: shop}
      spec:
        template:
          spec:
            containers:
              - name: ringside
                image: shop-with-ringside:local
                command: [ringside, run, -c, /etc/ringside/ringside.yaml, --]
                args: [/shop]
                resources:
                  requests: {cpu: 100m, memory: 64Mi}
                restartPolicy: null
                lifecycle: null

# The same as ../sidecar, with gateways. Sockets that enter through the Service shop-gateway stay open in a rollout of the app.
resources: [../sidecar, gateway.yaml]

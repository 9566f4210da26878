listen: {ingress: ["127.0.0.1:8080"]}
# No route matches the paths of messages, so clients cannot request them.
routes:
  - {match: "/orders/{id}", methods: [POST], key: "order:{id}"}
  - {match: /admin, methods: [GET], key: open-orders}

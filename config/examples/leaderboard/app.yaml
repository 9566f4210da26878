listen: {ingress: ["127.0.0.1:8080"]}
routes:
  - {match: "/boards/{board}/**", key: "board:{board}"}

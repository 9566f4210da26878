app:
  health: {path: /up}
listen: {ingress: ["127.0.0.1:8080"]}
routes:
  - {match: "/**", on_missing_key: local}  # the shop's pages need no keys

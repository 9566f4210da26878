listen: {ingress: ["127.0.0.1:8080"]}
routes:
  - {match: "/boards/{board}/ws", key: "board:{board}", socket: true}
  - {match: "/boards/{board}", on_missing_key: local} # the page needs no key

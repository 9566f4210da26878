listen: {ingress: ["127.0.0.1:8080"]}
# No route matches /answer, so clients cannot request it.
routes:
  - {match: "/chats/{id}/**", key: "chat:{id}"}

# No route matches /answer, so clients cannot request it.
routes:
  - {match: "/chats/{id}/**", key: "chat:{id}"}

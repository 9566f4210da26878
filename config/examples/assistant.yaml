# The settings for assistant.py. No route matches /answer or /quota, so clients cannot request them.
routes:
  - {match: "/chats/{id}", key: "chat:{id}"}
  - {match: "/chats/{id}/events", key: "chat:{id}"}
forward:
  timeout: 5m  # for one answer, which is the delivery of a message

app: {address: "localhost:3000"}
state:
  store: postgres://shop@postgres/shop
  password_file: /etc/ringside-secrets/store_password
routes:
  - {match: "/count/{id}", key: "count:{id}"}
  - {match: "/answer/{id}", key: "answer:{id}"}
  - {match: "/ws/{id}", key: "ws:{id}", upgrade: true, timeout: 0}
  - {match: "/rooms/{id}", key: "room:{id}", socket: true}

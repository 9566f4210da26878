# Like scale.yaml, but with state in PostgreSQL, which you need on several machines. This database has no standby; see
# "Durability" in config/guide/operations/stores.md for what that means.
#
#   docker compose -f config/compose/postgres.yaml up --scale app=3
#   curl -X POST localhost:8080/cart -H 'Ringside-Key: user:42'
#   docker compose -f config/compose/postgres.yaml exec app ringside state check 'postgres://shop@db/shop?passfile=/run/keys/passfile'

# The members find each other in the database, so they need no seeds.
x-settings: &settings
  RINGSIDE_STATE_STORE: postgres://shop@db/shop?passfile=/run/keys/passfile
  RINGSIDE_CLUSTER_KEY_FILE: /run/keys/ring_key

x-ring: &ring
  restart: unless-stopped
  stop_grace_period: 40s # drain.timeout plus a margin
  read_only: true
  cap_drop: [ALL]

services:
  key: # generated once and kept in a volume, so no secret is checked in
    image: ringside
    build: {context: ../..}
    command: keygen --to /run/keys/ring_key
    healthcheck: {disable: true}
    volumes: ["keys:/run/keys"]

  password: # the database password, generated the same way. libpq ignores a passfile that others can read
    image: postgres:15
    entrypoint: [sh, -ec]
    command:
      - |
        [ -s /run/db/password ] || head -c 24 /dev/urandom | base64 > /run/db/password
        printf 'db:5432:shop:shop:' | cat - /run/db/password | install -m 600 -o 7600 /dev/stdin /run/keys/passfile
    volumes: ["keys:/run/keys", "password:/run/db"]
    depends_on: {key: {condition: service_completed_successfully}}

  db:
    image: postgres:15
    restart: unless-stopped
    environment: {POSTGRES_USER: shop, POSTGRES_DB: shop, POSTGRES_PASSWORD_FILE: /run/db/password}
    volumes: ["password:/run/db:ro", "data:/var/lib/postgresql/data"]
    depends_on: {password: {condition: service_completed_successfully}}
    healthcheck: {test: [CMD, pg_isready, --host=127.0.0.1, --username=shop], interval: 2s, start_period: 60s}

  gateway:
    <<: *ring
    image: ringside
    build: {context: ../..}
    command: agent --name gateway --listen-ingress 0.0.0.0:8080
    environment: *settings
    volumes: ["keys:/run/keys:ro"]
    ports: ["127.0.0.1:8080:8080"]
    depends_on: {app: {condition: service_healthy}} # the gateway starts after the apps and stops before them

  app:
    <<: *ring
    image: ringside-demo
    build: {context: ../.., target: demo}
    command: run -- python3 /demo/app.py
    environment: *settings
    volumes: ["keys:/run/keys:ro"]
    tmpfs: [/tmp]
    depends_on: {db: {condition: service_healthy}}
    healthcheck: {test: [CMD, ringside, status, --ready], interval: 5s, start_period: 30s} # also checks the app

volumes:
  keys:
  password:
  data:

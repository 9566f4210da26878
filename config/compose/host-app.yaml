# For development on a Mac or Windows: ringside runs in a container, and your app runs on the host, with its reloader and debugger.
# "Developing on a Mac or Windows" in config/guide/tutorial/install.md has the details.
#
#   docker compose -f config/compose/host-app.yaml up
#   uvicorn app:app --port 8000 --reload
#   curl -X POST localhost:7600/cart/tea -H 'Ringside-Key: user:eve'

services:
  ringside:
    image: ringside
    build: {context: ../..}
    # The API has no token, so only publish it on the host's loopback interface, and don't deploy this file.
    command: >-
      agent --name ringside --app-address host.docker.internal:8000 --state-store file:/srv/state/state.db
      --listen-api 0.0.0.0:7600 --insecure
    ports: ["127.0.0.1:7600:7600"]
    extra_hosts: ["host.docker.internal:host-gateway"] # Docker Desktop knows this name already, but Docker on Linux doesn't
    volumes: ["state:/srv/state"]
    stop_grace_period: 40s # drain.timeout plus a margin
    read_only: true
    cap_drop: [ALL]

volumes:
  state:

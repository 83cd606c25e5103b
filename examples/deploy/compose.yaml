# Three nodes of Troupe with Docker Compose, on one machine. In this folder of a checkout:
#   echo "TROUPE_SECRET=$(openssl rand -hex 32)" > .env
#   docker compose up --detach
#   docker compose exec n1 troupe status
#   docker compose exec n1 troupe token      # for the console at http://127.0.0.1:7480
# Port 7400 is not published. Add your application as a service, with TROUPE_CONNECT=n1:7400,n2:7400,n3:7400 and the secret.
# One machine is no protection against its loss: for that, run each node on a machine of its own.
x-node: &node # The Dockerfile sets the command, the ports, the data directory and the health check.
  build: ../..
  read_only: true
  # A node reads this limit, and moves data to its disk before it reaches it.
  mem_limit: 1g
  restart: always
  # Enough time to finish its work and to hand over its shards.
  stop_grace_period: 60s

x-environment: &environment
  TROUPE_JOIN: n1:7400,n2:7400,n3:7400
  TROUPE_SECRET: ${TROUPE_SECRET:?create the file .env first}

services:
  n1:
    <<: *node
    environment: { <<: *environment, TROUPE_NODE: n1, TROUPE_ADVERTISE: "n1:7400" }
    # The console and the HTTP API, for this machine only.
    ports: ["127.0.0.1:7480:7480"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    environment: { <<: *environment, TROUPE_NODE: n2, TROUPE_ADVERTISE: "n2:7400" }
    volumes: ["n2:/data"]
  n3:
    <<: *node
    environment: { <<: *environment, TROUPE_NODE: n3, TROUPE_ADVERTISE: "n3:7400" }
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:

# A trial on one machine: coordinator, HTTP front with dashboard, and three Islands. See "Containers" in docs/reference/installation.md.
#
# The containers share the server's socket, where the postgres image trusts everybody. Islands on other machines come
# over HTTPS, with a token each.

x-island: &island
  image: federated-island
  build: {context: ., dockerfile: packaging/docker/island/Dockerfile}
  depends_on: {coordinator: {condition: service_healthy}}
  volumes: ["socket:/run/postgresql", "./packaging/docker/trial:/trial:ro"]
  restart: unless-stopped

services:
  coordinator:
    image: federated-coordinator
    build: {context: ., dockerfile: packaging/docker/coordinator/Dockerfile, args: {POSTGRES: "${POSTGRES:-17-bookworm}"}}
    environment:
      POSTGRES_DB: federated
      POSTGRES_PASSWORD: "${POSTGRES_PASSWORD:?choose one}"
      PGDATA: /var/lib/postgresql/data # images from 18 on have another default
    volumes:
      - data:/var/lib/postgresql/data
      - socket:/var/run/postgresql
      - ./packaging/docker/trial/setup.sql:/docker-entrypoint-initdb.d/20-trial.sql:ro
    healthcheck: {test: [CMD, pg_isready, -h, localhost, -d, federated], interval: 2s, retries: 60}
    restart: unless-stopped

  # Has the network of the next two. If one of them had it, its restart would cut off the other.
  network:
    image: federated-http
    build: {context: ., dockerfile: packaging/docker/http/Dockerfile}
    entrypoint: [sleep, infinity]
    init: true
    ports: ["127.0.0.1:443:443"]
    restart: unless-stopped

  postgrest:
    image: postgrest/postgrest:v16.6
    command: [postgrest, /etc/federated/postgrest.conf]
    network_mode: service:network
    depends_on: {network: {condition: service_started}, coordinator: {condition: service_healthy, restart: true}}
    volumes: ["socket:/run/postgresql", "./http/postgrest.conf:/etc/federated/postgrest.conf:ro"]
    restart: unless-stopped

  nginx:
    image: federated-http
    build: {context: ., dockerfile: packaging/docker/http/Dockerfile}
    network_mode: service:network
    depends_on: [network, postgrest]
    volumes: ["tls:/etc/federated/tls"]
    restart: unless-stopped

  island-a:
    <<: *island
    command: [island, run, --host-id, island-a, --accept, "risk:500", --train, python3 /trial/train.py 1, --dsn, host=/run/postgresql dbname=federated user=island_a]
  island-b:
    <<: *island
    command: [island, run, --host-id, island-b, --accept, "risk:500", --train, python3 /trial/train.py 2, --dsn, host=/run/postgresql dbname=federated user=island_b]
  island-c:
    <<: *island
    command: [island, run, --host-id, island-c, --accept, "risk:500", --train, python3 /trial/train.py 3, --dsn, host=/run/postgresql dbname=federated user=island_c]

volumes: {data: , socket: , tls: }

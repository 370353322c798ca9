# Three members on one machine, to try the images. Put GUACAMOLE_SECRET into `.env`, and run `docker compose up -d`.
# PostgreSQL is published on the ports 5441 to 5443 of 127.0.0.1, or of GUACAMOLE_PUBLISH_ADDRESS.
# Each member is a pair: PostgreSQL, and guacamole beside it in the same network.
# PostgreSQL depends on its member, so that it is stopped first: it needs the member to hand over.

# It only holds a pair's network, which would otherwise end with each restart of the container that has it.
x-network: &network
  image: ${GUACAMOLE_IMAGE:-guacamole:0.10.0}-sidecar
  entrypoint: [sleep, infinity]
  init: true
  user: "999:999"
  read_only: true
  restart: always

x-postgres: &postgres
  image: ${GUACAMOLE_IMAGE:-guacamole:0.10.0}-postgres
  user: "999:999"
  read_only: true
  tmpfs: [/tmp]
  restart: always
  # Parallel queries and VACUUM need more than the usual 64 MB.
  shm_size: 1gb
  # PostgreSQL ends cleanly, with a checkpoint.
  stop_grace_period: 2m
  command:
    - --container
    - --socket=/run/guacamole/supervisor.sock
    - --data-dir=/var/lib/postgresql/guacamole/data
    - --stop-seconds=110

x-member: &member
  image: ${GUACAMOLE_IMAGE:-guacamole:0.10.0}-sidecar
  user: "999:999"
  read_only: true
  tmpfs: [/tmp]
  restart: always

x-settings: &settings
  GUACAMOLE_INIT: auto
  GUACAMOLE_CLUSTER_NAME: orders
  GUACAMOLE_CLUSTER_MEMBERS: db1,db2,db3
  GUACAMOLE_CLUSTER_SECRET: ${GUACAMOLE_SECRET:?the output of openssl rand -hex 32}
  # Health checks over HTTP, on port 8007.
  GUACAMOLE_API_HEALTH_LISTEN: 0.0.0.0:8007

services:
  db1-network:
    <<: *network
    hostname: db1
    networks: { default: { aliases: [db1] } }
    ports: ["${GUACAMOLE_PUBLISH_ADDRESS:-127.0.0.1}:5441:5432"]
  db1:
    <<: *postgres
    network_mode: service:db1-network
    depends_on: [db1-member]
    volumes: [data1:/var/lib/postgresql/guacamole, sockets1:/run/postgresql, supervisor1:/run/guacamole]
  db1-member:
    <<: *member
    network_mode: service:db1-network
    environment:
      <<: *settings
      GUACAMOLE_NAME: db1
      GUACAMOLE_API_ADVERTISE: db1:8008
      GUACAMOLE_PEER_ADVERTISE: db1:8009
      GUACAMOLE_POSTGRES_ADVERTISE: db1:5432
    volumes:
      - data1:/var/lib/postgresql/guacamole
      - sockets1:/run/postgresql
      - supervisor1:/run/guacamole
      - member1:/var/lib/guacamole
  db2-network:
    <<: *network
    hostname: db2
    networks: { default: { aliases: [db2] } }
    ports: ["${GUACAMOLE_PUBLISH_ADDRESS:-127.0.0.1}:5442:5432"]
  db2:
    <<: *postgres
    network_mode: service:db2-network
    depends_on: [db2-member]
    volumes: [data2:/var/lib/postgresql/guacamole, sockets2:/run/postgresql, supervisor2:/run/guacamole]
  db2-member:
    <<: *member
    network_mode: service:db2-network
    environment:
      <<: *settings
      GUACAMOLE_NAME: db2
      GUACAMOLE_API_ADVERTISE: db2:8008
      GUACAMOLE_PEER_ADVERTISE: db2:8009
      GUACAMOLE_POSTGRES_ADVERTISE: db2:5432
    volumes:
      - data2:/var/lib/postgresql/guacamole
      - sockets2:/run/postgresql
      - supervisor2:/run/guacamole
      - member2:/var/lib/guacamole
  db3-network:
    <<: *network
    hostname: db3
    networks: { default: { aliases: [db3] } }
    ports: ["${GUACAMOLE_PUBLISH_ADDRESS:-127.0.0.1}:5443:5432"]
  db3:
    <<: *postgres
    network_mode: service:db3-network
    depends_on: [db3-member]
    volumes: [data3:/var/lib/postgresql/guacamole, sockets3:/run/postgresql, supervisor3:/run/guacamole]
  db3-member:
    <<: *member
    network_mode: service:db3-network
    environment:
      <<: *settings
      GUACAMOLE_NAME: db3
      GUACAMOLE_API_ADVERTISE: db3:8008
      GUACAMOLE_PEER_ADVERTISE: db3:8009
      GUACAMOLE_POSTGRES_ADVERTISE: db3:5432
    volumes:
      - data3:/var/lib/postgresql/guacamole
      - sockets3:/run/postgresql
      - supervisor3:/run/guacamole
      - member3:/var/lib/guacamole

volumes:
  data1:
  sockets1:
  supervisor1:
  member1:
  data2:
  sockets2:
  supervisor2:
  member2:
  data3:
  sockets3:
  supervisor3:
  member3:

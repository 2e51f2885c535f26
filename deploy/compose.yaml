# Three brokers on one volume, for trying kaas out:
#
#     docker compose -f deploy/compose.yaml up --build
#
# Clients connect to localhost:9092, or from other services to kaas-0:19092. The console is at http://localhost:9080.
# The schema registry is at http://localhost:8081, or from other services at http://kaas-0:8081.
# Nobody has to authenticate, so the ports are open to this machine only.
name: kaas

x-broker: &broker
  build: ..
  volumes: [data:/data]
  restart: unless-stopped
  # A broker hands its partitions over before it exits.
  stop_grace_period: 2m
  ulimits: { nofile: 65536 }
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  healthcheck:
    test: [CMD, /usr/local/bin/kaas, brokers]
    interval: 10s

x-settings: &settings
  KAAS_LISTEN: INTERNAL=0.0.0.0:19092,HOST=0.0.0.0:9092
  KAAS_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAAS_CONSOLE_LISTEN: 0.0.0.0:9080

services:
  kaas-0:
    <<: *broker
    hostname: kaas-0
    # Only this broker creates the cluster. In its home it notes what is mounted, so that it does not create a second one.
    volumes: [data:/data, home:/home/nonroot]
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9080:9080", "127.0.0.1:8081:8081"]
    environment:
      <<: *settings
      KAAS_NODE_ID: "0"
      KAAS_ADVERTISE: INTERNAL=kaas-0:19092,HOST=127.0.0.1:9092
  kaas-1:
    <<: *broker
    hostname: kaas-1
    depends_on: [kaas-0]
    ports: ["127.0.0.1:9093:9092", "127.0.0.1:9081:9080", "127.0.0.1:8082:8081"]
    environment:
      <<: *settings
      KAAS_NODE_ID: "1"
      KAAS_CLUSTER_CREATE_ENABLE: "false"
      KAAS_ADVERTISE: INTERNAL=kaas-1:19092,HOST=127.0.0.1:9093
  kaas-2:
    <<: *broker
    hostname: kaas-2
    depends_on: [kaas-0]
    ports: ["127.0.0.1:9094:9092", "127.0.0.1:9082:9080", "127.0.0.1:8083:8081"]
    environment:
      <<: *settings
      KAAS_NODE_ID: "2"
      KAAS_CLUSTER_CREATE_ENABLE: "false"
      KAAS_ADVERTISE: INTERNAL=kaas-2:19092,HOST=127.0.0.1:9094

volumes:
  data:
  home:

# Runs three Kindred nodes on 127.0.0.1, ports 7001 to 7003. See docs/containers.md. From this directory:
#   mkdir -m 700 secrets
#   openssl rand -hex 32 >secrets/cluster-secret
#   openssl rand -hex 16 >secrets/password
#   chmod 644 secrets/*
#   docker compose build
#   docker compose up --wait
# The web console is then at http://127.0.0.1:9701/.
name: kindred

x-node: &node
  image: kindred:1.0.0
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 2m
  environment:
    KINDRED_CLUSTER_SECRET_FILE: /run/secrets/cluster-secret
    KINDRED_REQUIREPASS_FILE: /run/secrets/password
  secrets: [cluster-secret, password]
  networks:
    default:
      aliases: [kindred] # This name resolves to all running nodes.
  mem_limit: 1g # A node sizes its caches from this limit.
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  node-1:
    <<: *node
    build:
      context: ..
      dockerfile: conf/Dockerfile
    command: >-
      --node-name node-1 --seed kindred:16379 --bootstrap-expect 3
      --backup-dir /var/backups/kindred --backup-interval 86400
    ports: ["127.0.0.1:7001:6379", "127.0.0.1:9701:9701"]
    volumes: ["data-1:/var/lib/kindred", "backups:/var/backups/kindred"]

  node-2:
    <<: *node
    command: >-
      --node-name node-2 --seed kindred:16379 --bootstrap-expect 3
      --backup-dir /var/backups/kindred --backup-interval 86400
    ports: ["127.0.0.1:7002:6379", "127.0.0.1:9702:9701"]
    volumes: ["data-2:/var/lib/kindred", "backups:/var/backups/kindred"]

  node-3:
    <<: *node
    command: >-
      --node-name node-3 --seed kindred:16379 --bootstrap-expect 3
      --backup-dir /var/backups/kindred --backup-interval 86400
    ports: ["127.0.0.1:7003:6379", "127.0.0.1:9703:9701"]
    volumes: ["data-3:/var/lib/kindred", "backups:/var/backups/kindred"]

volumes:
  data-1:
  data-2:
  data-3:
  backups:

secrets:
  cluster-secret:
    file: secrets/cluster-secret
  password:
    file: secrets/password

# Three nodes on one machine, to develop against (docs/install.md). Build the image `ringfort` first.
name: ringfort

x-node: &node
  image: ringfort
  pull_policy: never
  depends_on:
    setup: {condition: service_completed_successfully}
  restart: unless-stopped
  stop_grace_period: 2m
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-cluster: &cluster
  RINGFORT_CLUSTER: local
  RINGFORT_SEEDS: n1:7444,n2:7444,n3:7444

services:
  # Writes the certificates and the token, at the first start.
  setup:
    image: ringfort
    pull_policy: never
    command: [sh, -c, "test -e /etc/ringfort/profile.yaml || ringfort init local n1=n1 n2=n2 n3=n3 --san localhost,127.0.0.1 --dir /etc/ringfort"]
    volumes: ["files:/etc/ringfort"]
    healthcheck: {disable: true}
  n1:
    <<: *node
    environment: {<<: *cluster, RINGFORT_NODE: n1, RINGFORT_HOST: n1, RINGFORT_FILES: /etc/ringfort/n1}
    volumes: ["files:/etc/ringfort:ro", "n1:/var/lib/ringfort"]
    ports: ["127.0.0.1:7443:7443"]
  n2:
    <<: *node
    environment: {<<: *cluster, RINGFORT_NODE: n2, RINGFORT_HOST: n2, RINGFORT_FILES: /etc/ringfort/n2}
    volumes: ["files:/etc/ringfort:ro", "n2:/var/lib/ringfort"]
    ports: ["127.0.0.1:7445:7443"]
  n3:
    <<: *node
    environment: {<<: *cluster, RINGFORT_NODE: n3, RINGFORT_HOST: n3, RINGFORT_FILES: /etc/ringfort/n3}
    volumes: ["files:/etc/ringfort:ro", "n3:/var/lib/ringfort"]
    ports: ["127.0.0.1:7447:7443"]

volumes:
  files:
  n1:
  n2:
  n3:

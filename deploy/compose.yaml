# Three masters and one agent on one Docker Engine, with TLS. See docs/how-to/compose.md.
#
#   docker compose up --detach
#   docker compose run --rm cli status
name: barque

x-barque: &barque
  image: ${BARQUE_IMAGE:-barque:latest}
  # The image comes from `docker load`. A public registry's image of the same name is not Barque.
  pull_policy: never

x-unprivileged: &unprivileged
  <<: *barque
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-daemon: &daemon
  restart: unless-stopped
  stop_grace_period: 30s
  depends_on:
    credentials: { condition: service_completed_successfully }

x-master: &master
  <<: [*barque, *daemon]
  command: [server, --config, /etc/barque/server.toml]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  # Creates the CA on the first start, and issues a join token and an operator certificate on every start.
  credentials:
    <<: *unprivileged
    command:
      - authority
      - provision
      - --authority=/ca/authority.pem
      - --token-file=/token/join-token
      - --operator-file=/operator/identity.pem
    network_mode: none
    volumes: ["ca:/ca", "token:/token", "operator:/operator"]

  master-1:
    <<: *master
    configs: [{ source: master-1, target: /etc/barque/server.toml }]
    volumes: ["ca:/ca:ro", "master-1:/var/lib/barque/server"]
    networks: { default: { ipv4_address: "${BARQUE_NETWORK:-172.29.70}.11" } }

  master-2:
    <<: *master
    configs: [{ source: master-2, target: /etc/barque/server.toml }]
    volumes: ["ca:/ca:ro", "master-2:/var/lib/barque/server"]
    networks: { default: { ipv4_address: "${BARQUE_NETWORK:-172.29.70}.12" } }

  master-3:
    <<: *master
    configs: [{ source: master-3, target: /etc/barque/server.toml }]
    volumes: ["ca:/ca:ro", "master-3:/var/lib/barque/server"]
    networks: { default: { ipv4_address: "${BARQUE_NETWORK:-172.29.70}.13" } }

  # Like the ECS agent, this one starts tasks as siblings of its own container, through the Docker socket.
  agent:
    <<: [*barque, *daemon]
    command: [agent, --config, /etc/barque/agent.toml]
    configs: [{ source: agent, target: /etc/barque/agent.toml }]
    # The agent enters the network namespaces of tasks, and manages their cgroups and firewall rules.
    cap_add: [NET_ADMIN, SYS_ADMIN, SYS_PTRACE, SYSLOG]
    security_opt: ["apparmor=unconfined", "label=disable", "systempaths=unconfined"]
    # The kernel log identifies containers that were killed for exceeding their memory limit.
    devices: ["/dev/kmsg:/dev/kmsg:r"]
    network_mode: host
    pid: host
    cgroup: host
    environment:
      ECS_DATADIR: &agent-data ${DOCKER_DATA_ROOT:-/var/lib/docker}/volumes/${COMPOSE_PROJECT_NAME}_agent/_data
    volumes:
      - ${DOCKER_SOCKET:-/var/run/docker.sock}:/var/run/docker.sock
      - /sys/fs/cgroup:/sys/fs/cgroup
      - /run/barque:/run/barque
      # The agent adds its name server to each task's resolv.conf.
      - ${DOCKER_DATA_ROOT:-/var/lib/docker}/containers:${DOCKER_DATA_ROOT:-/var/lib/docker}/containers
      - token:/token:ro
      # Tasks mount files from the data directory, so it must have the same path here and on the host.
      - { type: volume, source: agent, target: *agent-data }

  cli:
    <<: *unprivileged
    profiles: [cli]
    environment:
      BARQUE_ENDPOINT: https://master-1:7010,https://master-2:7010,https://master-3:7010
      BARQUE_IDENTITY: /operator/identity.pem
    volumes: ["operator:/operator:ro"]

configs:
  master-1:
    content: |
      name = "master-1"
      zone = "us-east-1a"
      raft_addr = "${BARQUE_NETWORK:-172.29.70}.11:7020"
      control_addr = "${BARQUE_NETWORK:-172.29.70}.11:7010"
      aws_addr = "${BARQUE_NETWORK:-172.29.70}.11:7030"
      authority = "/ca/authority.pem"
      data_dir = "/var/lib/barque/server"
      # This master creates the installation, and the others join it.
      [[masters]]
      name = "master-1"
      zone = "us-east-1a"
      raft_addr = "${BARQUE_NETWORK:-172.29.70}.11:7020"
      control_addr = "${BARQUE_NETWORK:-172.29.70}.11:7010"
      aws_addr = "${BARQUE_NETWORK:-172.29.70}.11:7030"
  master-2:
    content: |
      name = "master-2"
      zone = "us-east-1b"
      raft_addr = "${BARQUE_NETWORK:-172.29.70}.12:7020"
      control_addr = "${BARQUE_NETWORK:-172.29.70}.12:7010"
      aws_addr = "${BARQUE_NETWORK:-172.29.70}.12:7030"
      authority = "/ca/authority.pem"
      data_dir = "/var/lib/barque/server"
      join = ["${BARQUE_NETWORK:-172.29.70}.11:7010", "${BARQUE_NETWORK:-172.29.70}.13:7010"]
  master-3:
    content: |
      name = "master-3"
      zone = "us-east-1c"
      raft_addr = "${BARQUE_NETWORK:-172.29.70}.13:7020"
      control_addr = "${BARQUE_NETWORK:-172.29.70}.13:7010"
      aws_addr = "${BARQUE_NETWORK:-172.29.70}.13:7030"
      authority = "/ca/authority.pem"
      data_dir = "/var/lib/barque/server"
      join = ["${BARQUE_NETWORK:-172.29.70}.11:7010", "${BARQUE_NETWORK:-172.29.70}.12:7010"]
  agent:
    content: |
      name = "agent-1"
      zone = "us-east-1a"
      runtime = "docker"
      masters = [
        "${BARQUE_NETWORK:-172.29.70}.11:7010",
        "${BARQUE_NETWORK:-172.29.70}.12:7010",
        "${BARQUE_NETWORK:-172.29.70}.13:7010",
      ]
      join_token_file = "/token/join-token"
      # Compose passes the proxy of the Docker CLI to containers.
      proxy_masters = false

networks:
  default:
    ipam:
      config:
        # The masters have fixed addresses, because the agent in the host's network cannot resolve service names.
        - subnet: ${BARQUE_NETWORK:-172.29.70}.0/24
          ip_range: ${BARQUE_NETWORK:-172.29.70}.128/25

volumes:
  ca:
  token:
  operator:
  master-1:
  master-2:
  master-3:
  agent:

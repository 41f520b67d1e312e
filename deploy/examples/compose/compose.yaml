name: visits

x-database-client: &database-client
  environment:
    PGHOST: db
    PGUSER: postgres
  secrets: [db-password]

services:
  proxy:
    image: ${PROXY_IMAGE:-nginx:1.28}
    restart: always
    ports: ["${PORT:-8080}:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    networks: [front]
    depends_on:
      app: {condition: service_healthy}

  app:
    <<: *database-client
    build:
      context: app
      args: [BASE_IMAGE]
    restart: always
    init: true
    networks: [front, back]
    healthcheck:
      test: [CMD, python3, -c, "import socket; socket.create_connection(('127.0.0.1', 8000))"]
      interval: 5s
    deploy:
      replicas: ${REPLICAS:-2}
      resources:
        limits: {memory: 128m}
      update_config: {order: start-first, failure_action: rollback}
    depends_on:
      migrate: {condition: service_completed_successfully}

  migrate:
    <<: *database-client
    image: ${DATABASE_IMAGE:-postgres:17}
    entrypoint: [sh, -c]
    command:
      - cat /schema/*.sql | PGPASSWORD=$$(cat /run/secrets/db-password) psql --set ON_ERROR_STOP=1
    volumes: ["./schema:/schema:ro"]
    networks: [back]
    depends_on:
      db: {condition: service_healthy}

  db:
    image: ${DATABASE_IMAGE:-postgres:17}
    restart: always
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
    secrets: [db-password]
    volumes: ["data:/var/lib/postgresql/data"]
    networks: [back]
    healthcheck:
      test: pg_isready --host 127.0.0.1
      interval: 5s
      start_period: 1m

networks:
  front:
  back:
    internal: true

volumes:
  data:

secrets:
  db-password:
    environment: DB_PASSWORD

# Enables HTTPS on the HTTP ports of docker-compose.yml. The directory tls must contain cert.pem, key.pem and ca.pem.
# Add COMPOSE_FILE=docker-compose.yml:compose.tls.yml to .env (with ; on Windows), so that every command uses this file.
# Then restart one node at a time to avoid downtime:
#   for node in n1 n2 n3; do docker compose up -d --no-deps --wait $node; done
# To disable plain HTTP later, add QUORATE_TLS=require to .env, and repeat this.

x-environment: &environment
  QUORATE_TLS_CERT: /tls/cert.pem
  QUORATE_TLS_KEY: /tls/key.pem
  QUORATE_TLS: ${QUORATE_TLS:-accept}
  # For CLI commands that run in the containers.
  QUORATE_ENDPOINTS: https://127.0.0.1:7700
  QUORATE_CA_FILE: /tls/ca.pem

services:
  n1:
    environment:
      <<: *environment
      QUORATE_ADVERTISE: https://127.0.0.1:7700
    volumes: ["./tls:/tls:ro"]

  n2:
    environment:
      <<: *environment
      QUORATE_ADVERTISE: https://127.0.0.1:7710
    volumes: ["./tls:/tls:ro"]

  n3:
    environment:
      <<: *environment
      QUORATE_ADVERTISE: https://127.0.0.1:7720
    volumes: ["./tls:/tls:ro"]

  n4:
    environment:
      <<: *environment
      QUORATE_ADVERTISE: https://127.0.0.1:7730
    volumes: ["./tls:/tls:ro"]

  n5:
    environment:
      <<: *environment
      QUORATE_ADVERTISE: https://127.0.0.1:7740
    volumes: ["./tls:/tls:ro"]

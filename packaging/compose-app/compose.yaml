# An application with a development node (docs/containers.md). Build the image `ringfort` first. This file needs Compose 2.
name: shop

services:
  ringfort:
    image: ringfort
    pull_policy: never
    command: dev
    volumes: ["client:/client", "./tables.d:/tables.d:ro"]
    healthcheck: {interval: 1s, retries: 30}

  # Replace this with your application. It may run as any user, and sees only the CA certificate and the token.
  app:
    image: ringfort
    pull_policy: never
    user: "1000:1000"
    depends_on:
      ringfort: {condition: service_healthy}
    volumes: ["client:/client:ro"]
    environment:
      RINGFORT_URL: https://ringfort:7443
      RINGFORT_CA: /client/ca.crt
    healthcheck: {disable: true}
    command:
      - sh
      - -ec
      - |
        export RINGFORT_TOKEN="$$(cat /client/token)"
        ringfort put --table carts alice '["tea"]'
        ringfort get --table carts alice

volumes:
  client:

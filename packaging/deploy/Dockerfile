# docker build -f packaging/deploy/Dockerfile -t broker .
# docker run -p 9092:9092 -v broker-data:/var/lib/broker broker
FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --profile dist --locked -p broker

# A replacement for apache/kafka in Compose files and Testcontainers, described in docs/container.md:
# docker build -f packaging/deploy/Dockerfile --target kafka -t broker-kafka .
FROM debian:bookworm-slim AS kafka
# For health checks that call `nc -z`.
RUN apt-get update \
 && apt-get install -y --no-install-recommends netcat-openbsd \
 && rm -rf /var/lib/apt/lists/*
COPY packaging/deploy/kafka /tmp/kafka
# The user has the id that it has in apache/kafka. Testcontainers writes to /etc/confluent and /opt/kafka as that user.
RUN useradd --uid 1000 --create-home appuser \
 && /tmp/kafka/install / \
 && rm -r /tmp/kafka \
 && chown -R appuser:root /etc/confluent /etc/kafka /mnt/shared/config /opt/kafka /var/lib/kafka \
 && chmod -R g+w /var/lib/kafka
COPY --from=build /src/target/dist/broker /usr/local/bin/broker
ENV PATH=$PATH:/opt/kafka/bin
USER appuser
VOLUME /var/lib/kafka/data
EXPOSE 9092
# No ENTRYPOINT: Testcontainers and Compose files replace the command with a shell.
CMD ["/etc/kafka/docker/run"]

# The default image. It must stay the last stage.
FROM debian:bookworm-slim
RUN useradd --system --uid 10001 --home-dir /var/lib/broker broker \
 && install -d -o broker -g broker /var/lib/broker
COPY --from=build /src/target/dist/broker /usr/local/bin/broker
COPY packaging/deploy/container.toml /etc/broker/broker.toml
USER broker
VOLUME /var/lib/broker
EXPOSE 9092 9404
# The broker shuts down cleanly on SIGTERM. Give it time for that: `docker stop --time 90`.
ENTRYPOINT ["/usr/local/bin/broker"]
CMD ["serve", "--config", "/etc/broker/broker.toml"]

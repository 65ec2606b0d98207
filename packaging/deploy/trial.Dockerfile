# docker build -f packaging/deploy/trial.Dockerfile -t trial .
# docker run -v "$PWD/runs:/runs" trial fuzz --for 10m --out /runs/fuzz
FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
RUN rustup component add llvm-tools && packaging/pgo --features object-store

FROM debian:bookworm-slim
# For the TLS of object stores.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /src/target/dist/trial /usr/local/bin/trial
# Results and working copies go to ./runs, which is /runs. Any user may write there, since a job chooses its own.
RUN install -d -m 1777 /runs
ENTRYPOINT ["/usr/local/bin/trial"]

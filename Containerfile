# The image: `podman build -t sordini .` or `docker build -f Containerfile -t sordini .`
# package/release.py makes a context for built binaries from the last stage.
FROM docker.io/library/rust:1.100-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends make
WORKDIR /sordini
COPY . .
RUN cargo build --release --locked --bin sordini

FROM docker.io/library/debian:stable-slim
# ca-certificates verifies the HTTPS server of an OAuth provider, and health checks call nc.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates netcat-openbsd \
    && rm -rf /var/lib/apt/lists/*
COPY src/image /tmp/image
RUN /tmp/image/install.sh && rm -r /tmp/image
COPY LICENSE package/THIRD-PARTY-NOTICES /usr/share/doc/sordini/
COPY --from=build /sordini/target/release/sordini /usr/local/bin/sordini
USER 1000
WORKDIR /home/appuser
VOLUME /var/lib/sordini
EXPOSE 9092 9080
ENTRYPOINT ["/etc/kafka/docker/run"]

# The image: `podman build -t sordini .` or `docker build -f Containerfile -t sordini .`
FROM docker.io/library/rust:1.95-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends make
WORKDIR /sordini
COPY . .
RUN cargo build --release --locked --bin sordini

FROM docker.io/library/debian:stable-slim
# To verify the HTTPS server of an OAuth provider.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /sordini/target/release/sordini /usr/local/bin/sordini
# Where Testcontainers and others look for it.
COPY src/image/run.sh /etc/kafka/docker/run
RUN mkdir /var/lib/sordini && chown 1000:1000 /var/lib/sordini
USER 1000
VOLUME /var/lib/sordini
EXPOSE 9092 9080
ENTRYPOINT ["/etc/kafka/docker/run"]

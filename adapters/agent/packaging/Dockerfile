# Builds a minimal agent image: a single static binary with no base image.
#
#   docker build -t tidings -f adapters/agent/packaging/Dockerfile .
#   docker run --network host -v tidings:/var/lib/tidings tidings \
#       agent -node=one -bind=192.0.2.1:7946 -data-dir=/var/lib/tidings
#
# The volume is for -data-dir, which stores the node ID, the node's registrations and, with -store, the cluster's KV
# data. If you mount a host directory there, it must be owned by UID 65534.
#
# Script checks and event handlers need a shell, which this image does not include. To use them, copy the binary into
# an image that has one. The agent reaps orphaned processes when it runs as PID 1, so no init process is needed.
FROM rust:1-alpine AS build
RUN apk add --no-cache ca-certificates musl-dev
WORKDIR /tidings
COPY . .
# The build context does not include .git. To record the commit in the binary, pass
# `--build-arg TIDINGS_COMMIT=$(git rev-parse --short=12 HEAD)`.
ARG TIDINGS_COMMIT
RUN cargo build --profile dist --locked -p tidings
# The licenses of the linked libraries must ship with the binary.
RUN mkdir /licences && cp LICENSE-MIT /licences && cd /usr/local/cargo/registry/src/* \
    && find . -maxdepth 2 -type f \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) -exec sh -c \
        'for file; do mkdir -p "/licences/${file%/*}" && cp "$file" "/licences/$file"; done' sh {} +
RUN mkdir -p /volume/var/lib/tidings && chown 65534:65534 /volume/var/lib/tidings

FROM scratch
COPY --from=build /tidings/target/dist/tidings /tidings
COPY --from=build /licences /licences
# CA certificates, for HTTPS checks.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# A new volume inherits the ownership of this directory.
COPY --from=build /volume/ /
VOLUME /var/lib/tidings
USER 65534:65534
EXPOSE 7946/tcp 7946/udp
STOPSIGNAL SIGINT
ENTRYPOINT ["/tidings"]
CMD ["agent"]

# A small image of the agent: one static binary, no base image.
#
#   docker build -t tidings -f adapters/agent/packaging/Dockerfile .
#   docker run --network host -v tidings:/var/lib/tidings tidings \
#       agent -node=one -bind=192.0.2.1:7946 -data-dir=/var/lib/tidings
#
# The volume is for -data-dir: the node's ID, its registrations, and with -store all keys of the cluster. A directory of
# the host that is mounted there must belong to the user 65534.
#
# Scripts as checks and event handlers need a shell, which is not in here: put the program into an image
# that has one. As process 1 the agent reaps orphaned processes; no init is needed.
FROM rust:1-alpine AS build
RUN apk add --no-cache ca-certificates musl-dev
WORKDIR /tidings
COPY . .
# The context has no .git: `--build-arg TIDINGS_COMMIT=$(git rev-parse --short=12 HEAD)` names the commit.
ARG TIDINGS_COMMIT
RUN cargo build --profile dist --locked -p tidings
# The licences of the libraries linked into the program must ship with it.
RUN mkdir /licences && cp LICENSE-MIT /licences && cd /usr/local/cargo/registry/src/* \
    && find . -maxdepth 2 -type f \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) -exec sh -c \
        'for file; do mkdir -p "/licences/${file%/*}" && cp "$file" "/licences/$file"; done' sh {} +
RUN mkdir -p /volume/var/lib/tidings && chown 65534:65534 /volume/var/lib/tidings

FROM scratch
COPY --from=build /tidings/target/dist/tidings /tidings
COPY --from=build /licences /licences
# CA certificates, for HTTPS checks.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# A new volume takes its owner from this directory.
COPY --from=build /volume/ /
VOLUME /var/lib/tidings
USER 65534:65534
EXPOSE 7946/tcp 7946/udp
STOPSIGNAL SIGINT
ENTRYPOINT ["/tidings"]
CMD ["agent"]

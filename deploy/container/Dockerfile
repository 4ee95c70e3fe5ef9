# syntax=docker/dockerfile:1
#
# The image of Trellis, from a clone of the repository:
#
#   docker build -t trellis -f deploy/container/Dockerfile .
#   docker build -t trellis:shell --target shell -f deploy/container/Dockerfile .
#
# docs/guides/daemon/containers.md says how to run it.
ARG GO=1.27

FROM --platform=$BUILDPLATFORM golang:${GO}-bookworm AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETOS TARGETARCH
RUN GOOS=$TARGETOS GOARCH=$TARGETARCH deploy/container/root.sh /image && chown 10001:10001 /image/data

# The broker and nothing else: no shell, no other program.
FROM scratch AS small
COPY --from=build /image /
USER 10001:10001
WORKDIR /data
ENV PATH=/usr/local/bin:/usr/bin:/bin TRELLIS_CONFIG=/etc/trellis/trellis.conf
# The public default of nats-server's image, not a secret. The server warns while it is in use.
# hadolint ignore=DL3064
ENV TRELLIS_ROUTE_PASSWORD=T0pS3cr3t
# clients, routes, monitoring
EXPOSE 4222 6222 8222
ENTRYPOINT ["trellis"]

# With a shell and its tools, for who wants to look around inside.
FROM busybox:1.37-musl AS shell
COPY --from=build /image /
USER 10001:10001
WORKDIR /data
ENV PATH=/usr/local/bin:/usr/bin:/bin TRELLIS_CONFIG=/etc/trellis/trellis.conf
# The public default of nats-server's image, not a secret. The server warns while it is in use.
# hadolint ignore=DL3064
ENV TRELLIS_ROUTE_PASSWORD=T0pS3cr3t
EXPOSE 4222 6222 8222
ENTRYPOINT ["trellis"]

# What is built when no target is named.
FROM small

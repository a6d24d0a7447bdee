# The scheduler's image: one static binary, which includes CA certificates and time zones, and any newer zone files.
# It runs with a read-only root and no capabilities. Only the SQLite store and the payload cache write files.

# Any image with Go and git will do, such as a copy in your own registry.
ARG BUILDER_IMAGE=golang:1.26

# Go cross-compiles, so the builder is never emulated. Only BuildKit sets BUILDPLATFORM.
FROM --platform=${BUILDPLATFORM:-linux} ${BUILDER_IMAGE} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
# Without VERSION, the binary takes its version from .git or from the source archive.
ARG VERSION
RUN mkdir -p /out/data && CGO_ENABLED=0 GOOS=linux GOARCH=${TARGETARCH} \
    go build -trimpath -ldflags "-s -w -X main.version=${VERSION}" -o /out/scheduler ./cmd/scheduler
# Go's zone rules can be a year old.
RUN sh deploy/zoneinfo.sh /usr/share/zoneinfo /out/zoneinfo

FROM scratch

ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="delay-scheduler" \
      org.opencontainers.image.description="Delivers Kafka records later" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"

COPY --from=build /out/scheduler /usr/local/bin/scheduler
COPY --from=build /out/zoneinfo /usr/share/zoneinfo

# Empty directories: a volume that is mounted there takes over who owns it.
COPY --from=build --chown=65532:65532 /out/data /var/lib/delay-scheduler
COPY --from=build --chown=65532:65532 /out/data /var/tmp

# PATH is for `docker exec CONTAINER scheduler health`. The default address of HTTP is the
# loopback, which nobody outside a container reaches.
ENV PATH=/usr/local/bin \
    SCHEDULER_HTTP_LISTEN=0.0.0.0:8080

# A number, not a name: scratch has no /etc/passwd, and Kubernetes can check runAsNonRoot
# only of a number.
USER 65532:65532
EXPOSE 8080

# It asks 127.0.0.1:8080. Whoever sets another port replaces it: --health-cmd, or --no-healthcheck.
HEALTHCHECK --interval=10s --timeout=6s --start-period=30s --retries=3 \
    CMD ["/usr/local/bin/scheduler", "health"]

ENTRYPOINT ["/usr/local/bin/scheduler"]
# Other commands find this file by themselves. Here it is named, so that a missing one is an error.
# Without a file: `docker run IMAGE run --topic orders`, and every key by environment (SCHEDULER_KAFKA_BROKERS).
CMD ["run", "-c", "/etc/delay-scheduler/scheduler.yaml"]

# Makes the kaas executable, then an image that holds it and the C library, and nothing else: no shell, no Node, no Deno.
FROM node:24-bookworm-slim AS build
RUN npm install --global deno@2.9.11
WORKDIR /build
COPY deno.json deno.lock main.ts ./
COPY cli cli
COPY lib lib
COPY deploy/build deploy/build
RUN deno task compile && mkdir data

# With --target testcontainers: an image for Testcontainers' Kafka modules, which bring their own start script.
FROM debian:bookworm-slim AS testcontainers
COPY --from=build /build/kaas /usr/local/bin/kaas
COPY --from=build /build/dist/NOTICES.txt /usr/share/doc/kaas/NOTICES.txt
COPY deploy/testcontainers /usr/share/kaas
RUN sh /usr/share/kaas/install
CMD ["/etc/kafka/docker/run"]

FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build /build/kaas /usr/local/bin/kaas
COPY --from=build /build/dist/NOTICES.txt /usr/share/doc/kaas/NOTICES.txt
# The data folder belongs to the image's own user, so that a new volume mounted there does too.
COPY --from=build --chown=65532:65532 /build/data /data
# So do the folders that compose files for Apache Kafka name in KAFKA_LOG_DIRS.
COPY --from=build --chown=65532:65532 /build/data /var/lib/kafka/data
COPY --from=build --chown=65532:65532 /build/data /tmp/kraft-combined-logs
COPY --from=build --chown=65532:65532 /build/data /tmp/kafka-logs
COPY --from=build --chown=65532:65532 /build/data /bitnami/kafka
USER 65532:65532
VOLUME /data
# Kafka, the schema registry, and where --health-listen belongs.
EXPOSE 9092 8081 9980
ENTRYPOINT ["/usr/local/bin/kaas"]
CMD ["broker", "--container"]

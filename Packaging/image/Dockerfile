FROM debian:bookworm-slim
COPY apus.deb /tmp/
RUN apt-get update && apt-get install -y --no-install-recommends /tmp/apus.deb libssl3 && \
    rm -rf /tmp/apus.deb /var/lib/apt/lists/*
COPY run health /etc/kafka/docker/
RUN install -d -o apus -g apus /var/lib/kafka/data /mnt/shared/config
USER apus
EXPOSE 9092
VOLUME /var/lib/kafka/data
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s CMD ["/etc/kafka/docker/health"]
CMD ["/etc/kafka/docker/run"]

# A broker and a gateway without logins, from the image that docs/operating/install.md builds.
# Programs on this machine reach the broker at localhost:9092, and other containers at broker:29092.
name: apus
services:
  broker:
    image: apus
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:9092
  gateway:
    image: apus
    ports: ["127.0.0.1:8081-8083:8081-8083", "127.0.0.1:8088:8088"]
    depends_on: {broker: {condition: service_healthy}}
    environment:
      SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS: broker:29092  # the schema registry, on 8081
      KAFKA_REST_BOOTSTRAP_SERVERS: broker:29092                  # records over HTTP, on 8082
      KSQL_BOOTSTRAP_SERVERS: broker:29092                        # SQL, on 8088
      APUS_GATEWAY_CONNECT_LISTENERS: http://0.0.0.0:8083         # connectors
      APUS_GATEWAY_CONNECT_ENCRYPTION_KEY:                        # for their secrets, from your shell or .env
volumes:
  data:

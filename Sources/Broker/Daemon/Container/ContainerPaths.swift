/// Where the images keep their files. Confluent's has the directories of Apache's.
struct ContainerPaths: Sendable {
    var settings = "/mnt/shared/config/server.properties"
    var secrets = "/etc/kafka/secrets"
    var data = "/var/lib/kafka/data"
    /// Read by the image's health check. Its directory is writable even in a read-only container.
    var ready = "/dev/shm/apus-ready"
    var bitnamiVolume = "/bitnami/kafka"
    var bitnamiConfig = "/opt/bitnami/kafka/config"
    var bitnamiScripts = "/docker-entrypoint-initdb.d"
    var mounts = "/proc/self/mounts"
}

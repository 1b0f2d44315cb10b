internal import ApusCoordination
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests

/// The broker's and the controller's state, traffic by topic, and the logs.
extension ScrapeSource {
    func stateFamilies(_ partitions: PartitionSurvey) -> [MetricFamily] {
        func replicas(_ name: String, _ help: String, _ count: Int) -> MetricFamily {
            MetricFamily("kafka_server_replicamanager_\(name)", .gauge, help, .count(count))
        }
        func controller(_ name: String, _ help: String, _ count: Int) -> MetricFamily {
            MetricFamily("kafka_controller_kafkacontroller_\(name)", .gauge, help, .count(count))
        }
        let free = storage.directories.map {
            ($0.path, try? storage.world.files.capacity($0.path).free)
        }
        return [
            controller(
                "activecontrollercount", "1 if this node is the active controller.",
                self.controller.isActive ? 1 : 0),
            controller("globaltopiccount", "Topics of the cluster.", partitions.topics.count),
            controller(
                "globalpartitioncount", "Partitions of the cluster.", partitions.partitionCount),
            controller(
                "offlinepartitionscount", "Partitions that are offline.",
                partitions.leaderless),
            replicas("partitioncount", "Replicas on this broker.", partitions.replicaCount),
            replicas("leadercount", "Partitions that this broker leads.", partitions.leaderCount),
            replicas(
                "underreplicatedpartitions",
                "Partitions led by this broker that are under-replicated.",
                partitions.underReplicated),
            replicas(
                "reassigningpartitions", "Partitions led by this broker that are being reassigned.",
                partitions.reassigning),
            replicas(
                "underminisrpartitioncount",
                "Partitions led by this broker with fewer in-sync replicas than min.insync.replicas.",
                partitions.underMinimum),
            replicas(
                "offlinereplicacount",
                "Replicas on this broker in an offline directory, or damaged.",
                partitions.offlineReplicas),
            MetricFamily(
                "kafka_log_logmanager_offlinelogdirectorycount", .gauge,
                "Log directories that are offline after an error.",
                .count(storage.offlineCount)),
            MetricFamily(
                "apus_log_damaged_places_total", .counter,
                "Damaged ranges found in logs.",
                .integer(meters.damage.damagedCount)),
            MetricFamily(
                "apus_log_repaired_places_total", .counter,
                "Damaged ranges that were repaired from another replica.",
                .integer(meters.damage.repairedCount)),
            MetricFamily(
                "apus_log_directory_free_bytes", .gauge,
                "Free bytes on the disk of a log directory.", by: "directory",
                free.map { path, bytes in (path, bytes.map { .count($0) }) }),
            self.controller.uncleanElectionFamily,
        ]
    }

    /// All topics together, without a label, then each topic.
    func trafficFamilies(_ partitions: PartitionSurvey) -> [MetricFamily] {
        let total = meters.traffic.now
        let topics = partitions.topics
        func family(
            _ name: String, _ help: String, _ kind: Traffic.Kind
        ) -> MetricFamily {
            let name = "kafka_server_brokertopicmetrics_\(name)_total"
            return MetricFamily(name, .counter, help, rowCount: topics.count + 1) { row, writer in
                writer.name(name)
                if row > 0 { writer.label("topic", topics[row - 1].name) }
                writer.value(.integer((row > 0 ? topics[row - 1].traffic : total)[kind]))
            }
        }
        return [
            family("messagesin", "Records appended.", .messagesIn),
            family("bytesin", "Bytes of record batches appended.", .bytesIn),
            family("bytesout", "Bytes of record batches sent to consumers.", .bytesOut),
            family("totalproducerequests", "Produce requests, counted per partition.", .produces),
            family(
                "failedproducerequests", "Failed produce requests, counted per partition.",
                .failedProduces),
            family("totalfetchrequests", "Fetch requests, counted per partition.", .fetches),
            family(
                "failedfetchrequests", "Failed fetch requests, counted per partition.",
                .failedFetches),
        ]
    }

    func logFamilies(_ partitions: PartitionSurvey) -> [MetricFamily] {
        func family(
            _ name: String, _ help: String,
            _ value: @escaping @Sendable (PartitionSurvey.Row) -> MetricValue
        ) -> MetricFamily {
            MetricFamily("kafka_log_log_\(name)", help, partitions: partitions.rows, value)
        }
        return [
            family("logstartoffset", "The first offset that can be read.") {
                .count($0.extent.startOffset.rawValue)
            },
            family("logendoffset", "The offset that the next record gets.") {
                .count($0.extent.endOffset.rawValue)
            },
            family("numlogsegments", "Segments of the log.") { .count($0.extent.segmentCount) },
            family("size", "Bytes of record batches on disk.") { .count($0.extent.sizeInBytes) },
        ]
    }
}

extension MetricFamily {
    /// A gauge for each partition.
    init(
        _ name: String, _ help: String, partitions: [PartitionSurvey.Row],
        _ value: @escaping @Sendable (PartitionSurvey.Row) -> MetricValue
    ) {
        self.init(name, .gauge, help, partitions) { row, writer in
            writer.label("topic", row.topic)
            writer.label("partition", String(row.index))
        } value: { row in
            value(row)
        }
    }
}

internal import ApusClient
public import ApusEvents
// Whoever imports this module sees the node, the client and the log's own types too.
@_exported public import ApusEventsClient
internal import ApusMetrics
@_exported public import ApusServer

extension Node {
    /// This node's cluster as an `EventLog`. It appends and reads at whichever node leads a partition,
    /// and ends when the node stops.
    ///
    /// It is a client of the node's first listener, without TLS or a login. If that listener needs them,
    /// use the `log` of a `Kafka` with your settings.
    public var log: EventLog {
        let client = companion(Result<Kafka, EventLogError>.self) {
            guard let kafka = try? Kafka(KafkaSettings(bootstrapServers)) else {
                let error = EventLogError(
                    .invalidArgument, "node \(id) has no listener for clients")
                return (.failure(error), {})
            }
            return (.success(kafka), { try? await kafka.close() })
        }
        let stopped = EventLogError(.closed, "node \(id) has stopped")
        return EventLog(KafkaBackend(client ?? .failure(stopped), owner: self))
    }

    /// The offsets, size and in-sync replicas of each partition on this node, and how many are in trouble.
    public func metrics() async throws -> [LogMetric] {
        let survey = try await partitionFigures()
        let counts = survey.counts.map { LogMetric($0.name, $0.count) }
        return counts
            + survey.replicas.flatMap { replica in
                let place = Place(replica.topic, replica.partition)
                return LogMetric.all(
                    of: place, start: replica.start, end: replica.end, bytes: replica.bytes)
                    + [
                        LogMetric(
                            "partition-in-sync-replicas", replica.inSync, labels: place.labels)
                    ]
            }
    }
}

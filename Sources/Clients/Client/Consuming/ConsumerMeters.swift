internal import ApusPrimitives
internal import ApusWireProtocol

/// A consumer's metrics, under the names of Java's consumer.
final class ConsumerMeters: Sendable {
    private let registry: MeterRegistry
    private let records: RateMeter
    private let bytes: RateMeter
    private let fetches: RateMeter
    private let fetchLatency: AverageMeter

    init(_ registry: MeterRegistry) {
        self.registry = registry
        records = registry.rate("records-consumed")
        bytes = registry.rate("bytes-consumed")
        fetches = registry.rate("fetch")
        fetchLatency = registry.average("fetch-latency")
    }

    /// Records `count` and resets it.
    func countRecords(_ count: inout Int) {
        if count > 0 { records.record(count) }
        count = 0
    }

    func count(_ response: any ResponseMessage, since start: MonotonicTime) {
        switch response {
        case let response as FetchResponse:
            fetches.record()
            fetchLatency.record(since: start)
            bytes.record(
                response.responses.reduce(0) { sum, topic in
                    topic.partitions.reduce(sum) { $0 + ($1.records?.count ?? 0) }
                })
        case let response as ShareFetchResponse:
            fetches.record()
            fetchLatency.record(since: start)
            for part in response.responses.lazy.flatMap(\.partitions) {
                bytes.record(part.records?.count ?? 0)
            }
        case is OffsetCommitResponse:
            registry.rate("commit").record()
            registry.average("commit-latency").record(since: start)
        case is JoinGroupResponse: registry.rate("join").record()
        case is HeartbeatResponse, is ConsumerGroupHeartbeatResponse,
            is ShareGroupHeartbeatResponse:
            registry.rate("heartbeat").record()
        default: break
        }
    }

    /// Labelled with the group, if there is one.
    static func gauges(of machine: ConsumerMachine) -> [KafkaMetric] {
        let labels = machine.group.map { ["group": $0.id] } ?? [:]
        let lags = machine.fetcher.readers.compactMap { reader -> KafkaMetric? in
            guard let lag = reader.lag else { return nil }
            var labels = labels
            labels["topic"] = reader.partition.topic
            labels["partition"] = "\(reader.partition.partition)"
            return KafkaMetric("records-lag", Double(lag), labels: labels)
        }
        return lags + [
            KafkaMetric("records-lag-max", lags.map(\.value).max() ?? 0, labels: labels),
            KafkaMetric(
                "assigned-partitions", Double(machine.fetcher.readers.count), labels: labels),
        ]
    }
}

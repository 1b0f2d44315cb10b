internal import ApusPrimitives
internal import ApusWireProtocol

/// A producer's metrics, under the names that Kafka's Java client gives them.
struct ProducerMeters: Sendable {
    let errors: RateMeter
    private let records: RateMeter
    private let bytes: RateMeter
    private let retries: RateMeter
    private let splits: RateMeter
    private let batchSize: AverageMeter
    private let recordsPerRequest: AverageMeter
    private let queueTime: AverageMeter
    private let compression: AverageMeter

    init(_ registry: MeterRegistry) {
        errors = registry.rate("record-error")
        records = registry.rate("record-send")
        bytes = registry.rate("byte")
        retries = registry.rate("record-retry")
        splits = registry.rate("batch-split")
        batchSize = registry.average("batch-size")
        recordsPerRequest = registry.average("records-per-request")
        queueTime = registry.average("record-queue-time")
        compression = registry.average("compression-rate")
    }

    func record(_ call: ProduceCall, as request: ProduceRequest) {
        var (count, before, after) = (0, 0, 0)
        for part in call.parts {
            count += part.batch.count
            before += part.batch.sizeInBytes
            queueTime.record(since: part.batch.created)
        }
        for data in request.topicData.lazy.flatMap(\.partitionData) {
            after += data.records?.count ?? 0
            batchSize.record(Double(data.records?.count ?? 0))
        }
        records.record(count)
        bytes.record(after)
        recordsPerRequest.record(Double(count))
        compression.record(Double(after) / Double(before))
    }

    func record(_ statistics: ProducerStatistics) {
        if statistics.recordsRetried > 0 { retries.record(statistics.recordsRetried) }
        if statistics.batchesSplit > 0 { splits.record(statistics.batchesSplit) }
    }
}

extension ProducerMachine {
    var gauges: [KafkaMetric] {
        let labels = limits.transactionalID.map { ["transactional-id": $0] } ?? [:]
        return [
            ("buffer-total-bytes", limits.bufferBytes),
            ("buffer-available-bytes", max(limits.bufferBytes - bufferedBytes, 0)),
            ("waiting-threads", waiters.count), ("requests-in-flight", calls.count),
        ].map { KafkaMetric($0, Double($1), labels: labels) }
    }
}

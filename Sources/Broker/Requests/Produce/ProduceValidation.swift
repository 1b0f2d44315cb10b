internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Checks batches from a producer before they may enter a log, and brings them into the topic's
/// form.
///
/// A header is not believed: each record is read where it lies, and held against it. What cannot be
/// read is refused. These are put right, as Kafka does:
///
/// - the greatest timestamp (many clients leave it at -1), and the timestamp type;
/// - offsets that do not count up by one from record to record (Kafka: in compressed batches);
/// - the codec, where the topic has one of its own.
///
/// With `validate.records=false` records are read only where something else asks for it: a
/// compacted topic, or another codec. The header's times then count for the topic's limits.
struct ProduceValidation {
    struct Checked {
        let bytes: Bytes
        /// False if the records were not read.
        let lacksQueueHeaders: Bool
    }

    let topic: ValidationSettings
    let version: Int16
    var now: Timestamp
    /// Whether the request names a transactional id.
    var isOfTransaction = false

    /// With the cluster's time if the topic stores the time of the append, because retention goes by that.
    @inline(__always) consuming func stamping(by clocks: KnownClocks, in world: World) -> Self {
        if topic.timestampType == .logAppendTime { now = clocks.time(by: world.clock).stamp }
        return self
    }

    /// Returns what to append: `records` itself, corrected in place, or its content in a new batch.
    /// Where that is too much work for `budget` it returns nil, and `records` is as it was.
    ///
    /// - Parameter budget: for all batches of the request.
    func check(
        _ records: Bytes, _ budget: inout ValidationBudget
    ) throws(Refusal) -> Checked? {
        guard budget.take(records.count) else { return nil }
        var batch = try open(records)
        try checkKind(of: batch, in: records)
        var (latest, lacksQueueHeaders) = (batch.header.maxTimestamp, false)
        if topic.validatesRecords || topic.compacts || storedCodec(of: batch) != nil {
            do throws(BatchError) {
                guard let found = try checkRecords(of: &batch, &budget) else { return nil }
                (latest, lacksQueueHeaders) = (found.maxTimestamp, !found.hasQueueHeaders)
            } catch .compression(.exceedsLimit) where budget.isOfLoop {
                return nil
            } catch {
                throw Refusal(error)
            }
            try checkSize(batch)
        } else {
            try checkTimestamps(batch.header)
        }
        switch topic.timestampType {
        case .createTime: batch.stamp(.createTime, maxTimestamp: latest)
        case .logAppendTime: batch.stamp(logAppendTime: now)
        }
        return Checked(bytes: batch.bytes, lacksQueueHeaders: lacksQueueHeaders)
    }

    private func open(_ records: Bytes) throws(Refusal) -> RecordBatch {
        let batch: RecordBatch
        do throws(BatchError) {
            batch = try RecordBatch(atFrontOf: records)
        } catch {
            throw Refusal(error)
        }
        try checkSize(batch)
        do throws(BatchError) {
            try batch.validate(from: .producer)
        } catch {
            throw Refusal(error)
        }
        return batch
    }

    private func checkSize(_ batch: RecordBatch) throws(Refusal) {
        let (size, limit) = (batch.bytes.count, topic.maxMessageBytes)
        guard size <= limit else {
            throw Refusal(
                .messageTooLarge, "batch of \(size) bytes, max.message.bytes is \(limit)")
        }
    }

    private func checkKind(of batch: RecordBatch, in records: Bytes) throws(Refusal) {
        let header = batch.header
        // From Produce 3 on a request carries one batch a partition (KIP-98).
        guard batch.bytes.count == records.count else {
            throw Refusal(
                .invalidRecord,
                "one batch per partition expected, but \(records.count - batch.bytes.count) bytes follow it"
            )
        }
        if header.attributes.isTransactional, !isOfTransaction {
            throw Refusal(.invalidTxnState, "a transactional batch without a transactional id")
        }
        if header.compression == .zstd, version < 7 {
            throw Refusal(
                .unsupportedCompressionType, "zstd needs Produce 7, this request is \(version)")
        }
    }

    // MARK: Records

    /// Reads the records, and makes a new batch of them where their offsets or their codec are not
    /// what they must be. Returns nil where a new batch is too much work.
    private func checkRecords(
        of batch: inout RecordBatch, _ budget: inout ValidationBudget
    ) throws(BatchError) -> RecordSummary? {
        var content = try budget.content(
            of: batch, limit: topic.maxMessageBytes * ValidationSettings.expansionLimit)
        let summary = try batch.checkRecords(in: content, rules)
        let codec = storedCodec(of: batch)
        if summary.isNumbered, codec == nil { return summary }
        guard budget.take(rewriting: content.count, level: codec?.level) else { return nil }
        if !summary.isNumbered { content = try batch.renumbered(content) }
        batch = try batch.replacing(
            content, compression: codec?.compression ?? batch.header.compression,
            level: codec?.level)
        return summary
    }

    /// The codec and level that the batch is to be stored with; nil where it has that codec.
    private func storedCodec(of batch: RecordBatch) -> (compression: Compression, level: Int?)? {
        guard let codec = topic.compression.codec, codec.compression != batch.header.compression
        else { return nil }
        return codec
    }

    /// The bounds of KIP-937 count for times that producers give.
    private var rules: RecordRules {
        var rules = RecordRules()
        rules.requiresKeys = topic.compacts
        rules.now = now
        rules.lifetime = topic.lifetime
        if topic.timestampType == .createTime {
            rules.waitsFromTimestamp = topic.agesFromTimestamp
            rules.earliest = now.advanced(by: -topic.timestampBeforeMaxMilliseconds)
            rules.latest = now.advanced(by: topic.timestampAfterMaxMilliseconds)
        }
        return rules
    }

    /// For records that are not read: by the header's first and greatest timestamps.
    private func checkTimestamps(_ header: RecordBatchHeader) throws(Refusal) {
        let rules = rules
        guard rules.allows(header.baseTimestamp), rules.allows(header.maxTimestamp) else {
            throw Refusal(
                .invalidTimestamp,
                "batch with timestamps from \(header.baseTimestamp) to \(header.maxTimestamp), "
                    + "\(rules.earliest) to \(rules.latest) expected")
        }
    }
}

extension Timestamp {
    /// So many milliseconds later, or the last time there is.
    fileprivate func advanced(by milliseconds: Int64) -> Timestamp {
        let (sum, overflow) = rawValue.addingReportingOverflow(milliseconds)
        return Timestamp(overflow ? (milliseconds < 0 ? .min : .max) : sum)
    }
}

extension TopicConfiguration.Compression {
    /// The codec and level that every batch is stored with; nil where each keeps its own.
    fileprivate var codec: (compression: Compression, level: Int?)? {
        func explicit(_ level: Int, unless automatic: Int) -> Int? {
            level == automatic ? nil : level
        }
        return switch self {
        case .producer: nil
        case .uncompressed: (.none, nil)
        case .snappy: (.snappy, nil)
        case .gzip(let level): (.gzip, explicit(level, unless: -1))
        case .lz4(let level): (.lz4, level)
        case .zstd(let level): (.zstd, level)
        }
    }
}

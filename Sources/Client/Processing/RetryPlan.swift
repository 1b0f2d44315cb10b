internal import ApusPrimitives
internal import ApusRecordFormat

/// Where a consumer service sends a record that has failed, with the names and headers of Spring for
/// Apache Kafka. Performs no I/O.
struct RetryPlan: Sendable {
    /// A topic that the service reads: the source, or a retry topic.
    struct Stage: Sendable {
        let topic: String
        /// How long a record waits in it, in milliseconds.
        let delay: Int64
        var inPlace: [(times: Int, delay: Int64)] = []

        /// The pause after so many failed calls. nil when the retries in place are used up.
        func pause(afterFailures failures: Int) -> Int64? {
            var left = failures
            for step in inPlace {
                if left <= step.times { return step.delay }
                left -= step.times
            }
            return nil
        }
    }

    private static let attempts = "retry_topic-attempts"
    private static let due = "retry_topic-backoff-timestamp"
    private static let firstTimestamp = "retry_topic-original-timestamp"
    private static let original = "kafka_dlt-original-"
    private static let exception = "kafka_dlt-exception-"

    let group: String
    /// The source first.
    let stages: [Stage]
    let deadLetters: String?

    init(_ topic: String, group: String, steps: [RetryStep], deadLetters: String?) throws {
        var stages = [Stage(topic: topic, delay: 0)]
        for step in steps {
            if let times = step.times {
                stages[stages.count - 1].inPlace.append((max(times, 0), step.delay.milliseconds))
            } else {
                stages.append(
                    Stage(
                        topic: "\(topic)-retry-\(stages.count - 1)", delay: step.delay.milliseconds)
                )
            }
        }
        if let deadLetters, stages.map(\.topic).contains(exactly: deadLetters) {
            throw KafkaError(
                .invalidArgument,
                "dead letters cannot go to \(deadLetters), which the service reads")
        }
        (self.group, self.stages, self.deadLetters) = (group, stages, deadLetters)
    }

    /// The topics that the service writes to.
    var targets: [String] { stages.dropFirst().map(\.topic) + (deadLetters.map { [$0] } ?? []) }

    func stage(of record: RawRecord) -> Int {
        stages.firstIndex { $0.topic.exact == record.batch.partition.topic.exact } ?? 0
    }

    /// Whether the record has failed in another group, which shares the retry topic.
    func isForeign(_ record: RawRecord) -> Bool {
        guard stage(of: record) > 0, let owner = record.header(Self.original + "consumer-group")
        else { return false }
        return owner != KafkaBytes(group)
    }

    /// The earliest time at which the record may be handled.
    func dueTime(of record: RawRecord, now: Timestamp) -> Timestamp {
        let number = stage(of: record)
        guard number > 0, !isForeign(record) else { return Timestamp(.min) }
        let delay = stages[number].delay
        let written = record.number(Self.due) ?? min(record.place.timestamp, now).rawValue + delay
        // A writer whose clock runs ahead must not block the partition.
        return Timestamp(min(written, now.rawValue + delay))
    }

    /// Whether no retry can help.
    static func isFatal(_ error: any Error) -> Bool {
        error is UnprocessableRecord || (error as? KafkaError)?.kind == .decodingFailed
    }

    /// The record's copy for the next retry topic or the dead letters. nil if there is neither.
    func copy(of record: RawRecord, error: any Error, now: Timestamp) -> ProducerRecord? {
        let number = stage(of: record)
        let next = Self.isFatal(error) ? nil : stages.dropFirst(number + 1).first
        guard let topic = next?.topic ?? deadLetters else { return nil }
        let hasOrigin = number > 0 && record.header(Self.original + "topic") != nil
        var headers = record.headers.filter { header in
            let isOrigin =
                header.name.hasPrefix(Self.original) || header.name == Self.firstTimestamp
            if isOrigin { return hasOrigin }
            return !header.name.hasPrefix(Self.exception)
                && ![Self.attempts, Self.due].contains(header.name)
        }
        if !hasOrigin { headers += origin(of: record) }
        let message = String(decoding: "\(error)".utf8.prefix(1024), as: UTF8.self)
        headers += [
            KafkaHeader(Self.exception + "fqcn", KafkaBytes(String(reflecting: type(of: error)))),
            KafkaHeader(Self.exception + "message", KafkaBytes(message)),
            // Spring counts the delivery from the source as the first attempt.
            KafkaHeader(Self.attempts, KafkaBytes(bigEndian: Int32(clamping: number + 2))),
        ]
        if let next {
            headers.append(KafkaHeader(Self.due, KafkaBytes(bigEndian: now.rawValue + next.delay)))
        }
        return ProducerRecord(
            topic: topic, key: record.rawKey, value: record.rawValue, headers: headers)
    }

    private func origin(of record: RawRecord) -> [KafkaHeader] {
        let source = record.batch.partition
        let timestamp = KafkaBytes(bigEndian: record.place.timestamp.rawValue)
        let values: KeyValuePairs<String, KafkaBytes> = [
            "topic": KafkaBytes(source.topic),
            "partition": KafkaBytes(bigEndian: source.partition.rawValue),
            "offset": KafkaBytes(bigEndian: record.place.offset.rawValue), "timestamp": timestamp,
            "timestamp-type": record.batch.isLogAppendTime ? "LogAppendTime" : "CreateTime",
            "consumer-group": KafkaBytes(group),
        ]
        return values.map { KafkaHeader(Self.original + $0.key, $0.value) } + [
            KafkaHeader(Self.firstTimestamp, timestamp)
        ]
    }
}

extension RawRecord {
    fileprivate func header(_ name: String) -> KafkaBytes? {
        headers.last { $0.name == name }?.value
    }

    /// Java writes these as a `BigInteger`, which has no leading zeros.
    fileprivate func number(_ name: String) -> Int64? {
        guard let bytes = header(name), (1...8).contains(bytes.count) else { return nil }
        return bytes.reduce(0) { $0 << 8 | Int64($1) }
    }
}

extension KafkaBytes {
    fileprivate init(bigEndian number: some FixedWidthInteger) {
        self.init(
            stride(from: number.bitWidth - 8, through: 0, by: -8).map {
                UInt8(truncatingIfNeeded: number >> $0)
            })
    }
}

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
    private static let owner = "kafka_dlt-original-consumer-group"
    /// Not one of Spring's.
    private static let omitted = "apus_dlt-omitted"
    /// Spring has two names for each fact of a failure: one in its retry topics and their dead
    /// letters, and one in dead letters that follow no retry topic.
    private static let prefixes = (retry: "kafka_", deadLetter: "kafka_dlt-")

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
        guard stage(of: record) > 0, let owner = record.header(Self.owner)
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
    func copy(of record: RawRecord, error: any Error, now: Timestamp, skipsRetries: Bool = false)
        -> ProducerRecord?
    {
        let number = stage(of: record)
        let next = skipsRetries || Self.isFatal(error) ? nil : stages.dropFirst(number + 1).first
        guard let topic = next?.topic ?? deadLetters else { return nil }
        let (retry, deadLetter) = Self.prefixes
        let replaced = [retry, deadLetter].flatMap { [$0 + "original-", $0 + "exception-"] }
        var headers = record.headers.filter { header in
            !replaced.contains { header.name.hasPrefix($0) }
                && ![Self.attempts, Self.due, Self.firstTimestamp].contains(header.name)
        }
        let message = String(decoding: "\(error)".utf8.prefix(1024), as: UTF8.self)
        let facts =
            origin(of: record, isRetry: number > 0) + [
                ("exception-fqcn", KafkaBytes(String(reflecting: type(of: error)))),
                ("exception-message", KafkaBytes(message)),
            ]
        headers += facts.map { KafkaHeader(deadLetter + $0.name, $0.value) }
        headers.append(KafkaHeader(Self.owner, KafkaBytes(group)))
        if stages.count > 1 {
            let first = number > 0 ? record.header(Self.firstTimestamp) : nil
            headers += facts.map { KafkaHeader(retry + $0.name, $0.value) }
            headers += [
                KafkaHeader(
                    Self.firstTimestamp,
                    first ?? KafkaBytes(bigEndian: record.place.timestamp.rawValue)),
                // Spring counts the delivery from the source as the first attempt.
                KafkaHeader(Self.attempts, KafkaBytes(bigEndian: Int32(clamping: number + 2))),
            ]
        }
        if let next {
            headers.append(KafkaHeader(Self.due, KafkaBytes(bigEndian: now.rawValue + next.delay)))
        }
        return ProducerRecord(
            topic: topic, key: record.rawKey, value: record.rawValue, headers: headers)
    }

    /// A dead letter that says only where its record is and why it failed. A short key is kept, and
    /// the value is empty, because a compacted topic needs a key and would take null for a deletion.
    static func withoutContents(_ letter: ProducerRecord) -> ProducerRecord {
        let facts = letter.headers.filter {
            $0.name.hasPrefix(prefixes.deadLetter) && $0.value?.count ?? 0 <= 2048
        }
        return ProducerRecord(
            topic: letter.topic, key: letter.key.map { $0.count <= 1024 ? $0 : "" }, value: "",
            headers: facts.suffix(16) + [KafkaHeader(omitted, "too large")])
    }

    /// Where the record was first read. One from a retry topic says so in its headers.
    private func origin(of record: RawRecord, isRetry: Bool) -> [(name: String, value: KafkaBytes)]
    {
        let source = record.batch.partition
        let own: KeyValuePairs<String, KafkaBytes> = [
            "topic": KafkaBytes(source.topic),
            "partition": KafkaBytes(bigEndian: source.partition.rawValue),
            "offset": KafkaBytes(bigEndian: record.place.offset.rawValue),
            "timestamp": KafkaBytes(bigEndian: record.place.timestamp.rawValue),
            "timestamp-type": record.batch.isLogAppendTime ? "LogAppendTime" : "CreateTime",
        ]
        return own.map { field, value in
            let name = "original-" + field
            guard isRetry else { return (name, value) }
            let (retry, deadLetter) = Self.prefixes
            return (name, record.header(retry + name) ?? record.header(deadLetter + name) ?? value)
        }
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

internal import ApusPrimitives
internal import ApusRecordFormat

/// Writes a consumer service's retry topics and dead letters, so that no record is too large for
/// the service to get past it.
struct FailedRecords {
    let kafka: Kafka
    let plan: RetryPlan

    /// Creates those that are missing, with as many partitions as the source.
    func createTopics() async throws {
        if plan.targets.isEmpty { return }
        let source = plan.stages[0].topic
        let known: ClusterMetadata
        do { known = try await kafka.cluster.describe(topics: [source] + plan.targets) } catch {
            throw KafkaError.wrapping(error)
        }
        let missing = plan.targets.filter { (try? known.topic($0)) == nil }
        if missing.isEmpty { return }
        let partitions = (try? known.topic(source)).map { Int32(clamping: $0.partitions.count) }
        for name in missing {
            try await kafka.createTopic(forCopiesFrom: partitions == nil ? [] : [source]) { limit in
                do {
                    try await kafka.admin.createTopic(name, partitions: partitions, settings: limit)
                } catch let error as KafkaError where error.kind == .topicExists {}
            }
        }
    }

    /// Copies a record to the next topic. One that is too large goes to the dead letters, without
    /// its contents if need be. Throws `error` if there is no next topic.
    func write(_ record: RawRecord, error: any Error) async throws {
        let now = kafka.cluster.clock.wall()
        guard let copy = plan.copy(of: record, error: error, now: now) else { throw error }
        guard let refusal = try await sendUnlessTooLarge(copy) else { return }
        guard let letter = plan.copy(of: record, error: error, now: now, skipsRetries: true)
        else { throw refusal }
        let subject = "offset \(record.place.offset) of \(record.batch.partition) is too large"
        if letter.topic.exact != copy.topic.exact {
            kafka.cluster.events.post(
                .handlerFailed, .warning, "\(subject) for \(copy.topic), and is not retried")
            if try await sendUnlessTooLarge(letter) == nil { return }
        }
        try await kafka.send(RetryPlan.withoutContents(letter))
        kafka.cluster.events.post(
            .dataLost, .error,
            "\(subject) for \(letter.topic), so its dead letter has no value; raise that topic's "
                + Kafka.limitName)
    }

    /// Returns the error if the record is too large.
    private func sendUnlessTooLarge(_ copy: ProducerRecord) async throws -> KafkaError? {
        do { try await kafka.send(copy) } catch let error as KafkaError
            where error.kind == .recordTooLarge
        {
            return error
        }
        return nil
    }
}

extension Kafka {
    fileprivate static let limitName = "max.message.bytes"
    /// A copy may be far larger than the source's limit, which counts compressed bytes.
    private static let generousLimit = 64 << 20
    private static let roomForHeaders = 64 << 10

    /// Creates a topic that takes a copy of any record of the sources, as far as the cluster allows.
    ///
    /// - Parameter create: gets the setting of the size limit. While the cluster rejects it, it is
    ///   called again with a smaller one, and at last with none.
    package nonisolated(nonsending) func createTopic(
        forCopiesFrom sources: [String],
        _ create: nonisolated(nonsending) ([String: String]) async throws -> Void
    ) async throws {
        var needed: Int?
        for source in sources {
            // The program may not be allowed to read the source's settings.
            guard let settings = try? await admin.settings(ofTopic: source),
                let limit = settings[Self.limitName].flatMap({ Int32($0) })
            else { continue }
            needed = max(needed ?? 0, min(Int(limit) + Self.roomForHeaders, Int(Int32.max)))
        }
        let generous = Self.generousLimit > needed ?? 0 ? Self.generousLimit : nil
        for case let limit? in [generous, needed] {
            do { return try await create([Self.limitName: "\(limit)"]) } catch let error
                as KafkaError where error.kind == .rejected
            {}
        }
        try await create([:])
    }
}

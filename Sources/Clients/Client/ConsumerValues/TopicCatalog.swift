internal import ApusPrimitives
internal import ApusWireProtocol

/// The topics of the last metadata response, and when the next one is due. Performs no I/O.
struct TopicCatalog: Sendable {
    private struct Query {
        /// nil for all topics.
        let topics: Set<ExactString>?
        let sentAt: MonotonicTime

        func covers(_ name: String) -> Bool { topics?.contains(name) ?? true }
    }

    /// The least time between two requests, in milliseconds.
    private static let spacing: Int64 = 50

    private(set) var topics: [ExactString: ClusterMetadata.Topic] = [:]
    private var refusals: [ExactString: ClientError] = [:]
    private var answered: Query?
    private var inFlight: Query?
    private(set) var backoff = RetryPauses()
    /// Set by whoever has found the metadata to be out of date.
    var isStale = true

    var answeredAt: MonotonicTime? { answered?.sentAt }
    var hasAllTopics: Bool { answered.map { $0.topics == nil } ?? false }

    /// Whether the last response says if the topic exists.
    func covers(_ name: String) -> Bool { answered?.covers(name) ?? false }

    func covers(_ names: [String], since time: MonotonicTime) -> Bool {
        guard let answered else { return false }
        return answered.sentAt >= time && names.allSatisfy(answered.covers)
    }

    func refusal(of name: String) -> ClientError? { refusals[name] }

    /// Whether the topic is not there, and may yet be created.
    func awaits(_ name: String) -> Bool {
        topics[name]?.partitions.isEmpty != false && refusals[name]?.isPermanentForTopic != true
    }

    func partition(_ partition: TopicPartition) -> (TopicID, ClusterMetadata.Partition)? {
        guard let topic = topics[partition.topic] else { return nil }
        let (all, guess) = (topic.partitions, Int(partition.partition.rawValue))
        if all.indices.contains(guess), all[guess].index == partition.partition {
            return (topic.id, all[guess])
        }
        return all.first { $0.index == partition.partition }.map { (topic.id, $0) }
    }

    /// A topic that does not exist has no partitions.
    func counts(of names: [String]) -> [ExactString: Int32] {
        Dictionary(names.map { ($0.exact, Int32(clamping: topics[$0]?.partitions.count ?? 0)) }) {
            $1
        }
    }

    /// Whether to send a request now.
    mutating func isDue(interval: Int64, _ wake: inout WakeUpTime) -> Bool {
        guard inFlight == nil, wake.isDue(backoff.retryAt) else { return false }
        return wake.isDue(
            answered?.sentAt.adding(milliseconds: isStale ? Self.spacing : interval))
    }

    mutating func sent(_ names: [String]?, now: MonotonicTime) {
        inFlight = Query(topics: names?.exactSet, sentAt: now)
        isStale = false
    }

    /// Throws an error that is permanent, or that has lasted longer than `outageTimeout`.
    mutating func received(
        _ result: Result<ClusterMetadata, ClientError>, now: MonotonicTime,
        _ settings: ConsumerSettings
    ) throws(ClientError) {
        let query = inFlight.take()
        switch result {
        case .success(let metadata):
            topics = Dictionary(metadata.topics.map { ($0.name.exact, $0) }) { $1 }
            (refusals, answered, backoff) = (metadata.refusals, query, RetryPauses())
        case .failure(let error):
            isStale = true
            if !backoff.tolerates(error, from: .metadata, at: now, settings) { throw error }
        }
    }
}

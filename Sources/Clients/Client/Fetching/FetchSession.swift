internal import ApusPrimitives
internal import ApusWireProtocol

/// The client's half of an incremental fetch session with one broker (KIP-227).
///
/// States: without a session (`epoch` 0), when a request lists every partition; and in a session,
/// when it lists only the partitions that changed, and those that are no longer wanted.
///
/// Invariant: in a session, `known` is what the broker has cached.
struct FetchSession: Sendable {
    struct Entry: Equatable, Sendable {
        var topicID: TopicID
        var offset: Offset
        var leaderEpoch: LeaderEpoch
    }

    private(set) var id: Int32 = 0
    private var epoch: Int32 = 0
    private var known: [TopicPartition: Entry] = [:]
    /// Whether topics are named by id. A session cannot change that.
    private(set) var usesIDs = false
    private var fullRequests = 0

    /// Whether the next or the outstanding request lists only changes.
    var isIncremental: Bool { epoch > 0 }

    /// The newest version that can name the topics of the last request.
    var versionLimit: Int16 { usesIDs ? .max : 12 }

    /// Lists `wanted` in `request`.
    mutating func fill(
        _ request: inout FetchRequest, with wanted: [TopicPartition: Entry], partitionBytes: Int32
    ) {
        let hasIDs = wanted.values.allSatisfy { $0.topicID != .zero }
        let isRecreated = wanted.contains { partition, entry in
            known[partition].map { $0.topicID != entry.topicID } ?? false
        }
        if hasIDs != usesIDs || isRecreated { epoch = 0 }
        usesIDs = hasIDs
        if epoch == 0 { known = [:] }
        var listed = wanted.filter { known[$0.key] != $0.value }.keys.sorted()
        if epoch == 0, !listed.isEmpty {
            // A broker fills its response in the order of the request, so the last partition could
            // starve. Within a session the broker rotates them itself.
            let first = fullRequests % listed.count
            listed = Array(listed[first...] + listed[..<first])
            fullRequests += 1
        }
        (request.sessionId, request.sessionEpoch) = (id, epoch)
        request.topics = listed.byTopic.map { name, indexes in
            var topic = FetchRequest.FetchTopic()
            topic.topic = name
            for index in indexes {
                guard let entry = wanted[TopicPartition(name, index)] else { continue }
                var part = FetchRequest.FetchPartition()
                part.partition = index
                part.fetchOffset = entry.offset.rawValue
                part.currentLeaderEpoch = entry.leaderEpoch.rawValue
                part.partitionMaxBytes = partitionBytes
                topic.topicId = entry.topicID
                topic.partitions.append(part)
            }
            return topic
        }
        let forgotten = known.keys.filter { wanted[$0] == nil }.sorted()
        request.forgottenTopicsData = forgotten.byTopic.map { name, indexes in
            var topic = FetchRequest.ForgottenTopic()
            (topic.topic, topic.partitions) = (name, indexes)
            topic.topicId = known[TopicPartition(name, indexes[0])]?.topicID ?? .zero
            return topic
        }
        known = wanted
    }

    mutating func received(_ response: FetchResponse) {
        switch ErrorCode(rawValue: response.errorCode) {
        case .noError:
            if response.sessionId == 0 {
                // An empty response that was only throttled says nothing about the session.
                if response.throttleTimeMs == 0 { id = 0 }
                epoch = 0
            } else {
                id = response.sessionId
                epoch = epoch == .max ? 1 : epoch + 1
            }
        case .fetchSessionIdNotFound: (id, epoch) = (0, 0)
        default: restart()
        }
    }

    /// Makes the next request a full one, which also ends the old session.
    mutating func restart() { epoch = 0 }

    /// The request that ends the session; nil if there is none.
    mutating func end() -> FetchRequest? {
        guard id != 0 else { return nil }
        var request = FetchRequest()
        (request.sessionId, request.sessionEpoch) = (id, -1)
        (id, epoch) = (0, 0)
        return request
    }
}

extension TopicPartition {
    /// From the fields of a wire message.
    init(_ topic: String, _ index: Int32) {
        self.init(topic: topic, partition: PartitionIndex(index))
    }
}

internal import ApusPrimitives
package import ApusWireProtocol

/// One partition of a fetch: what the client asked of it, and what was sent of it last.
package struct FetchTarget: Sendable {
    var topic: String
    var topicID: TopicID
    var partition: Int32
    var fetchOffset: Offset
    var maxBytes: Int
    var currentLeaderEpoch: Int32
    /// Of a follower: the epoch of the last record that it has, and where its log begins.
    var lastEpoch = LeaderEpoch.none
    var logStart = Offset.none
    var lacksNote = false
    /// As sent last in this session; an incremental answer leaves out what has not changed.
    var sentHighWatermark = Offset.none
    var sentLogStart = Offset.none
    /// Of a follower: it is in sync, and has everything there is.
    var isSettled = false

    /// Which partition it is, whatever is asked of it.
    struct Identity: Hashable {
        let topic: ExactString
        let topicID: TopicID
        let partition: Int32
    }

    var identity: Identity { Identity(topic: topic.exact, topicID: topicID, partition: partition) }

    /// Each partition once: where it was named first, with what was asked of it last.
    static func distinct(_ named: [FetchTarget]) -> [FetchTarget] {
        if named.count < 2 { return named }
        var places: [Identity: Int] = [:]
        var result: [FetchTarget] = []
        for target in named {
            let place = places[target.identity, default: result.count]
            if place < result.count {
                result[place] = target
            } else {
                places[target.identity] = place
                result.append(target)
            }
        }
        return result
    }
}

extension FetchTarget {
    @inline(__always) init(
        _ partition: FetchRequest.FetchPartition, of topic: FetchRequest.FetchTopic
    ) {
        self.init(
            topic: topic.topic, topicID: topic.topicId, partition: partition.partition,
            fetchOffset: Offset(partition.fetchOffset), maxBytes: Int(partition.partitionMaxBytes),
            currentLeaderEpoch: partition.currentLeaderEpoch,
            lastEpoch: LeaderEpoch(partition.lastFetchedEpoch),
            logStart: Offset(partition.logStartOffset), lacksNote: partition.lacksNote)
    }

    init(forgetting identity: Identity) {
        self.init(
            topic: identity.topic.text, topicID: identity.topicID, partition: identity.partition,
            fetchOffset: .none, maxBytes: 0, currentLeaderEpoch: -1)
    }
}

extension FetchRequest {
    /// The partitions that it names, and what it asks of them.
    var named: [FetchTarget] {
        var targets: [FetchTarget] = []
        forEachNamed { targets.append($0) }
        return targets
    }

    @inline(__always) func forEachNamed(_ visit: (FetchTarget) -> Void) {
        for topic in topics {
            for partition in topic.partitions {
                visit(FetchTarget(partition, of: topic))
            }
        }
    }

    /// Those that its session is to leave out from now on.
    package var forgotten: [FetchTarget] {
        forgottenTopicsData.flatMap { topic in
            topic.partitions.map { partition in
                FetchTarget(
                    forgetting: .init(
                        topic: topic.topic.exact, topicID: topic.topicId, partition: partition))
            }
        }
    }
}

internal import ApusPrimitives
internal import ApusWireProtocol

/// Commits that have not been acknowledged yet.
///
/// Invariant: only the first is ever in flight, and it is retried until it has ended. So an older
/// commit never overwrites a newer one.
struct CommitQueue: Sendable {
    struct Commit: Sendable {
        var offsets: [TopicPartition: GroupOffset]
        /// The number of the caller that waits for it.
        let waiter: Int?
        let deadline: MonotonicTime
    }

    private(set) var commits: [Commit] = []
    /// The generation of the request in flight.
    private(set) var sentIn: Int32?
    /// Whether the request in flight belongs to a commit that has been given up.
    private var isAbandoned = false
    var backoff = RetryPauses()

    var isEmpty: Bool { commits.isEmpty }

    func mentions(_ partitions: [TopicPartition]) -> Bool {
        commits.contains { commit in partitions.contains { commit.offsets[$0] != nil } }
    }

    /// Commits for which nobody waits are merged, so that the queue stays short.
    mutating func append(_ commit: Commit) {
        if commit.waiter == nil, commits.count > 1, commits[commits.count - 1].waiter == nil {
            commits[commits.count - 1].offsets.merge(commit.offsets) { $1 }
        } else {
            commits.append(commit)
        }
    }

    /// The request for the first commit; nil if there is none, or one is in flight.
    mutating func send(as member: GroupMetadata) -> OffsetCommitRequest? {
        guard sentIn == nil, let offsets = commits.first?.offsets else { return nil }
        sentIn = member.generation
        var request = OffsetCommitRequest()
        (request.groupId, request.generationIdOrMemberEpoch) = (member.groupID, member.generation)
        (request.memberId, request.groupInstanceId) = (member.memberID, member.instanceID)
        for (partition, offset) in offsets.sorted(by: { $0.key < $1.key }) {
            let last = request.topics.last
            if last?.name.exact != partition.topic.exact || last?.topicId != offset.topicID {
                var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
                (topic.name, topic.topicId) = (partition.topic, offset.topicID)
                request.topics.append(topic)
            }
            var part = OffsetCommitRequest.OffsetCommitRequestPartition()
            (part.partitionIndex, part.committedOffset) = (
                partition.partition.rawValue, offset.offset
            )
            part.committedLeaderEpoch = offset.leaderEpoch ?? -1
            part.committedMetadata = offset.metadata
            request.topics[request.topics.count - 1].partitions.append(part)
        }
        return request
    }

    /// Returns the generation of the request, or nil if its commit has been given up.
    mutating func responseArrived() -> Int32? {
        defer { (sentIn, isAbandoned) = (nil, false) }
        return isAbandoned ? nil : sentIn
    }

    /// The first error of a response to the first commit. A partition that is left out is one. An
    /// unknown topic counts last, so that it does not keep the other topics from being retried.
    func error(in response: OffsetCommitResponse) -> ClientError? {
        var open = commits.first?.offsets ?? [:]
        let names = Dictionary(open.map { ($1.topicID, $0.topic) }) { $1 }
        var unknownTopic: ClientError?
        for topic in response.topics {
            let name = topic.name.isEmpty ? names[topic.topicId] ?? "" : topic.name
            for part in topic.partitions {
                let partition = TopicPartition(name, part.partitionIndex)
                guard open.removeValue(forKey: partition) != nil,
                    let error = ClientError(part.errorCode, "commit of partition \(partition)")
                else { continue }
                guard error.isUnknownTopic else { return error }
                unknownTopic = unknownTopic ?? error
            }
        }
        return open.keys.min().map { .omitted("commit of partition \($0)") } ?? unknownTopic
    }

    /// Ends the first commit, and returns its offsets.
    @discardableResult
    mutating func end(
        _ failure: ConsumerFailure?, into effects: inout [ConsumerEffect]
    ) -> [TopicPartition: GroupOffset] {
        let commit = commits.removeFirst()
        backoff = RetryPauses()
        if let waiter = commit.waiter {
            effects.append(.commitEnded(waiter, failure))
        } else if let failure {
            effects.append(.commitFailed(failure))
        }
        return commit.offsets
    }

    mutating func failAll(_ failure: ConsumerFailure, into effects: inout [ConsumerEffect]) {
        isAbandoned = sentIn != nil
        while !isEmpty { end(failure, into: &effects) }
    }
}

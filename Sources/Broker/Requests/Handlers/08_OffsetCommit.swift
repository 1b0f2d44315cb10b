internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// OffsetCommit, versions 0 to 10: stores how far a group has read, answered when that is
/// committed.
///
/// - A member commits under its member id and generation; anyone may while the group has no
///   members. Version 0 was stored in ZooKeeper once; here it is a commit without a member.
/// - Each partition has its own error: one that does not exist, metadata that is too long.
/// - Topics by id from 10 (KIP-848's follow-up). Throttling is not done.
struct OffsetCommitHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...10

    let groups: GroupCoordinator
    let view: CurrentView

    static func writtenTopic(_: OffsetCommitRequest) -> String? { CoordinatorTopic.offsets }

    func handle(_ request: OffsetCommitRequest, _ call: Call<OffsetCommitResponse>) {
        groups.commit(request, for: call, view.now.image, isByID: call.version >= 10) {
            call.answer(.init($0, to: request))
        }
    }
}

extension GroupCoordinator {
    /// Has the group's shard store the offsets of partitions that exist. `answer` gets what is said of
    /// each topic of the request, in its order.
    ///
    /// - Parameter transaction: that decides whether the offsets are to count.
    func commit<Response>(
        _ request: OffsetCommitRequest, in transaction: TransactionalWrite? = nil,
        for call: Call<Response>, _ image: MetadataImage, isByID: Bool = false,
        answer: @escaping @Sendable ([OffsetCommitResponse.OffsetCommitResponseTopic]) -> Void
    ) {
        let sorted = SortedPartitions(
            request.topics, unknown: isByID ? .unknownTopicId : .unknownTopicOrPartition
        ) { isByID ? image.topic($0.topicId) : image.topic(named: $0.name) }
        if sorted.accepted.isEmpty { return answer(sorted.answers([])) }
        var accepted = request
        accepted.topics = sorted.accepted.map { topic in
            var topic = topic
            topic.topicId = image.topic(named: topic.name)?.id ?? .zero
            return topic
        }
        let asked = accepted
        submit(asked.groupId, for: call) {
            $0.commitOffsets(asked, in: transaction, $1)
        } answer: { (result: Result<OffsetCommitResponse, Refusal>) in
            switch result {
            case .success(let response): answer(sorted.answers(response.topics))
            case .failure(let refusal): answer(sorted.answers([], otherwise: refusal.code))
            }
        }
    }
}

extension OffsetCommitResponse {
    /// Puts in the topics' ids, where the request had them.
    fileprivate init(_ answers: [OffsetCommitResponseTopic], to request: OffsetCommitRequest) {
        self.init()
        topics = zip(answers, request.topics).map { answer, asked in
            var answer = answer
            answer.topicId = asked.topicId
            return answer
        }
    }
}

internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// DescribeShareGroupOffsets, versions 0 and 1 (KIP-932): the start offsets of share groups, in the
/// named partitions or in all that a group has. Version 1 adds the lag (KIP-1226).
///
/// - The start offset is -1 in a partition that the group has not read yet, or that does not exist.
/// - The lag is -1 then too, and also while the partition's leader does not tell its latest offset.
/// - Tagged fields of Apus count the records that wait or are kept. Those that are kept or not due are not lag.
///   Another one has the `ShareProgress`, if the request asks for it.
/// - A group or partition that is named again is passed over.
struct DescribeShareGroupOffsetsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1

    let groups: GroupCoordinator
    let states: ShareStates
    let latestOffsets: LatestOffsets
    let view: CurrentView

    private typealias Response = DescribeShareGroupOffsetsResponse
    private typealias Asked = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup
    private typealias Group = Response.DescribeShareGroupOffsetsResponseGroup

    /// A partition that has state, and its position in the group's response.
    private struct Position {
        let key: SharePartitionKey
        let id: TopicPartition
        let topic: Int
        let partition: Int
    }

    func handle(
        _ request: DescribeShareGroupOffsetsRequest, _ call: Call<DescribeShareGroupOffsetsResponse>
    ) {
        var named = NamedOnce<ExactString>()
        let asked = request.groups.filter { named.insert($0.groupId.exact) }
        guard SupportedFeatures.hasShareGroups(view.now.image), !asked.isEmpty else {
            return call.answer(.with { $0.groups = asked.map { .shareGroupsDisabled($0.groupId) } })
        }
        let call = call.holdingConnection()
        let results = Gathered<Group>(asked.count) { all in call.answer(.with { $0.groups = all }) }
        describe(0, of: asked, withProgress: request.includesProgress, call, results)
    }

    /// Describes a group and then those after it, so that one request has few calls under way.
    private func describe(
        _ index: Int, of asked: [Asked], withProgress: Bool, _ call: Call<Response>,
        _ results: Gathered<Group>
    ) {
        let id = asked[index].groupId
        let done: @Sendable (Group) -> Void = { group in
            results.put(group, at: index)
            if index + 1 == asked.count { return }
            call.connection.loop.execute {
                describe(index + 1, of: asked, withProgress: withProgress, call, results)
            }
        }
        groups.submit(id, for: call) {
            $0.sharePartitions(of: id, $1)
        } answer: { (result: Result<AssignedPartitions, Refusal>) in
            switch result {
            case .failure(let error): done(.refusal(error.code, group: id, message: error.message))
            case .success(let initialized):
                let (group, positions) = outline(asked[index], initialized)
                fill(
                    group, at: positions, withLag: call.version >= 1, withProgress: withProgress,
                    done)
            }
        }
    }

    /// The group's response without any offset, and the partitions that have state.
    private func outline(_ asked: Asked, _ initialized: AssignedPartitions) -> (Group, [Position]) {
        let image = view.now.image
        var topics = asked.topics ?? []
        topics.removeRepeats(\.topicName, \.partitions)
        if asked.topics == nil {
            topics = initialized.topics.compactMap { image.topic($0.id) }
                .sorted { $0.name.exact < $1.name.exact }
                .messages {
                    ($0.topicName, $0.partitions) = ($1.name, initialized[$1.id].map(\.rawValue))
                }
        }
        var group = Group()
        group.groupId = asked.groupId
        group.topics = topics.messages { result, topic in
            result.topicName = topic.topicName
            result.topicId = image.topicIDs[topic.topicName] ?? .zero
            result.partitions = topic.partitions.messages {
                ($0.partitionIndex, $0.startOffset, $0.leaderEpoch) = ($1, -1, -1)
            }
        }
        var positions: [Position] = []
        for (row, topic) in group.topics.enumerated() {
            for (column, part) in topic.partitions.enumerated() {
                let index = PartitionIndex(part.partitionIndex)
                guard initialized.contains(index, of: topic.topicId) else { continue }
                positions.append(
                    Position(
                        key: .init(
                            group: asked.groupId.exact, topic: topic.topicId, partition: index),
                        id: TopicPartition(topic: topic.topicName, partition: index), topic: row,
                        partition: column))
            }
        }
        return (group, positions)
    }

    /// Reads the latest offsets after the states, so that no start offset is beyond them.
    private func fill(
        _ outline: Group, at positions: [Position], withLag: Bool, withProgress: Bool,
        _ done: @escaping @Sendable (Group) -> Void
    ) {
        let gathered = Gathered<Result<SharePartitionState, Refusal>>(positions.count) {
            summaries in
            latestOffsets.find(withLag ? positions.map(\.id) : []) { latest in
                var group = outline
                for (position, summary) in zip(positions, summaries) {
                    group.topics[position.topic].partitions[position.partition]
                        .set(summary, latest: latest[position.id])
                }
                done(group)
            }
        }
        for (index, position) in positions.enumerated() {
            states.summary(position.key, withRanges: withProgress) { gathered.put($0, at: index) }
        }
    }
}

extension DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition {
    fileprivate mutating func set(
        _ summary: Result<SharePartitionState, Refusal>, latest: LatestOffsets.End?
    ) {
        switch summary {
        case .failure(let refusal): (errorCode, errorMessage) = (refusal.forwarded, refusal.message)
        case .success(let state):
            (startOffset, leaderEpoch) = (state.startOffset.rawValue, state.leaderEpoch.rawValue)
            lag = latest.flatMap { state.lag(behind: $0.offset, skipping: $0.gaps.ranges) } ?? -1
            progress = state.progress.bytes
            guard let held = state.held else { return }
            (waitingCount, nextTime) = (held.waitingCount, held.nextTime.rawValue)
            (keptCount, keptOffsets) = (held.keptCount, held.keptOffsets)
        }
    }
}

package import ApusCoordination
internal import ApusGroupsAndTransactions
package import ApusLogEngine
internal import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusReplication
package import ApusSettings
internal import ApusWireProtocol

/// Commits the cursor positions of an embedded store as the offsets of consumer groups, on a broker that
/// serves no client yet. `GroupShard.adopt` says which offsets a group keeps.
///
/// It creates `__consumer_offsets` if that is missing, and then submits all commits. Those whose
/// coordinator is not ready are submitted again after a pause, until the deadline.
package struct GroupAdoption: Sendable {
    package typealias Done = @Sendable (_ failure: String?) -> Void

    package typealias Position = (
        cursor: String, partition: TopicPartition, topicID: TopicID, offset: Offset,
        committed: Timestamp
    )

    private struct Commit: Sendable {
        let group: String
        let offsets: [AdoptedOffset]
    }

    /// Offsets in one batch. With the longest names they take 600 KB.
    private static let batchLimit = 1000
    private static let (pauseMilliseconds, timeoutMilliseconds): (Int64, Int64) = (20, 60_000)

    private let commits: [Commit]
    private let node: BrokerID
    private let groups: GroupCoordinator
    private let creation: TopicCreation
    private let loop: any EventLoop

    /// - Parameter positions: ascending by cursor. Those in partitions that the cluster does not have
    ///   are left out.
    package init(
        _ positions: [Position], _ configuration: BrokerConfiguration,
        view: CurrentView, controller: ControllerChannel, coordinators: Coordinators,
        loop: any EventLoop
    ) {
        let image = view.now.image
        var rest = positions.filter {
            image.topic(named: $0.partition.topic)?.id == $0.topicID
                && image.partition($0.partition) != nil
        }[...]
        var commits: [Commit] = []
        while let group = rest.first?.cursor {
            let some = rest.prefix(Self.batchLimit).prefix { $0.cursor == group }
            rest = rest.dropFirst(some.count)
            let offsets = some.map {
                AdoptedOffset($0.offset, in: $0.partition, of: $0.topicID, at: $0.committed)
            }
            commits.append(Commit(group: group, offsets: offsets))
        }
        self.commits = commits
        self.loop = loop
        node = configuration.nodeID
        groups = coordinators.groups
        creation = TopicCreation(
            controller: controller, view: view, coordinatorTopics: [configuration.offsetsTopic])
    }

    package var groupCount: Int { commits.map(\.group).exactSet.count }

    /// Calls `done` once, from any thread: with nil when all offsets are committed.
    package func run(_ done: @escaping Done) {
        if commits.isEmpty { return done(nil) }
        let name = CoordinatorTopic.offsets
        creation.create(creation.view.now.image.topic(named: name) == nil ? [name] : []) {
            failures in
            if let failure = failures[name] { return done(failure.message) }
            loop.execute {
                submit(
                    commits, until: loop.now.adding(milliseconds: Self.timeoutMilliseconds), done)
            }
        }
    }

    /// Returns when the committed offsets are on this broker's disk. Blocks.
    package func flush() throws(LogError) {
        let led = creation.view.now.ledPartitions(of: CoordinatorTopic.offsets)
        if led.isEmpty { return }
        let indices = Set(commits.map { PartitionIndex(coordinating: $0.group, of: led.count) })
        for index in indices.sorted() { try led[Int(index.rawValue)]?.flush() }
    }

    private func submit(_ commits: [Commit], until deadline: MonotonicTime, _ done: @escaping Done)
    {
        let codes = Gathered<ErrorCode>(commits.count) { codes in
            let refused = zip(commits, codes).filter { $0.1 != .noError }
            if refused.isEmpty { return done(nil) }
            loop.execute {
                let isLate = loop.now >= deadline
                let failed = refused.first { isLate || $0.1 != .coordinatorLoadInProgress }
                if let (commit, code) = failed {
                    return done("the coordinator of group \(commit.group) reports \(code)")
                }
                _ = loop.schedule(at: loop.now.adding(milliseconds: Self.pauseMilliseconds)) {
                    submit(refused.map(\.0), until: deadline, done)
                }
            }
        }
        for (index, commit) in commits.enumerated() {
            if isStarting(commit.group) {
                codes.put(.coordinatorLoadInProgress, at: index)
                continue
            }
            groups.submit(commit.group, version: 0, client: ShardClient(id: "", host: "")) {
                $0.adopt(commit.offsets, for: commit.group, $1)
            } answer: { (result: Result<OffsetCommitResponse, Refusal>) in
                switch result {
                case .failure(let refusal): codes.put(refusal.code, at: index)
                case .success(let response):
                    let code = ErrorCode(rawValue: response.topics[0].partitions[0].errorCode)
                    codes.put(code ?? .unknownServerError, at: index)
                }
            }
        }
    }

    /// Whether the group's shard is going to run on this broker, and does not yet.
    private func isStarting(_ group: String) -> Bool {
        groups.coordinator(of: group, in: creation.view.now.image) == node && !groups.isHere(group)
    }
}

internal import ApusClient
package import ApusPrimitives

/// Moves the replicas off one broker. `refresh` finds out what is left, and `start` begins the moves that are missing.
package struct Drain {
    /// A broker's metadata may still list the old and the new replicas of a move that has ended. A partition is
    /// not planned again this soon after it was moving, or it would get that many replicas.
    private static let metadataLagMilliseconds: Int64 = 10_000

    /// The partitions that still have a replica on the broker.
    package private(set) var held: [TopicPartition] = []
    package private(set) var bytesLeft: Int64 = 0
    /// Brokers that are down, and that a move is waiting for.
    package private(set) var absentTargets: [BrokerID] = []

    private let broker: BrokerID
    private var plan = ReassignmentPlan([])
    private var lastSeenMoving: [TopicPartition: MonotonicTime] = [:]

    package init(of broker: BrokerID) { self.broker = broker }

    /// - Throws: if the replicas do not fit on the other brokers, or a partition has no leader to copy from.
    package mutating func refresh(_ session: any AdminSession) async throws {
        let sizes = try await ReplicaSizes(session)
        // A broker that has just died is still listed, and asking it takes all the time.
        session.restartTimeout()
        let moving = try await session.admin.reassignments().filter { $0.removing.contains(broker) }
        let now = session.cluster.clock.monotonic()
        lastSeenMoving = lastSeenMoving.filter {
            now.milliseconds(since: $1) < Self.metadataLagMilliseconds
        }
        for move in moving { lastSeenMoving[move.partition] = now }
        let topics = try await session.cluster.describe(topics: nil, by: session.deadline).topics
        try await checkAllAreVisible(topics, sizes, session)
        let own = topics.flatMap { zip($0.partitionIDs, $0.partitions) }
            .filter { $1.replicas.contains(broker) }
        (held, bytesLeft, plan) = (own.map(\.0), 0, ReassignmentPlan([]))
        let active = try await session.admin.brokers().filter { !$0.isFenced }.map(\.id)
        absentTargets = Set(moving.flatMap(\.adding)).subtracting(active).sorted()
        if held.isEmpty { return }
        let waiting = own.filter { lastSeenMoving[$0.0] == nil }
        let offline = waiting.filter { $1.leader == nil }.map(\.0)
        if !offline.isEmpty {
            throw ClientError.invalid(
                "there is no leader to copy from for \(offline.firstFew); start one of their "
                    + "brokers, or see apus partition elect --unclean")
        }
        if !waiting.isEmpty {
            plan = try ReassignmentPlan(
                .init(drained: [broker]), for: waiting.map(\.0),
                in: try await session.layout(sizes))
        }
        let rest = moving.total { move in
            sizes.progress(of: move.partition, on: move.adding).map { $0.total - $0.copied } ?? 0
        }
        bytesLeft = [rest, plan.bytes].total { $0 } ?? .max
    }

    /// The metadata leaves out topics that this user may not describe, but the log directories do not.
    private func checkAllAreVisible(
        _ topics: [ClusterMetadata.Topic], _ sizes: ReplicaSizes, _ session: any AdminSession
    ) async throws {
        if let refusal = sizes.failures.first(where: { !$0.isUnreachable }) { throw refusal }
        let hidden = try await session.admin.hiddenTopics(
            among: sizes.directories.flatMap(\.sizes.keys).map(\.topic),
            besides: topics.map(\.name))
        guard let name = hidden.first else { return }
        throw ClientError.invalid(
            "this user may not describe topic \"\(name)\", so its replicas cannot be moved")
    }

    package mutating func start(_ session: any AdminSession) async throws {
        // Another replication factor means that the metadata was outdated. The next plan gets it right.
        let failures = try await plan.start(session).filter { !$1.isWrongReplicationFactor }
        let now = session.cluster.clock.monotonic()
        for step in plan.steps { lastSeenMoving[step.partition] = now }
        if failures.isEmpty { return }
        // A topic that was deleted meanwhile is not a failure.
        let topics = try await session.cluster.describe(topics: nil, by: session.deadline).topics
        if let failure = topics.flatMap(\.partitionIDs).lazy.compactMap({ failures[$0] }).first {
            throw failure
        }
    }
}

/// Estimates the time that copying still takes, from its average rate since the most bytes were left.
package struct CopyEstimate {
    private var start: (bytes: Int64, time: MonotonicTime)?

    package init() {}

    /// nil until something has been copied.
    package mutating func milliseconds(for bytesLeft: Int64, at now: MonotonicTime) -> Int64? {
        guard let start, bytesLeft < start.bytes else {
            if bytesLeft > start?.bytes ?? -1 { start = (bytesLeft, now) }
            return nil
        }
        let elapsed = Double(now.milliseconds(since: start.time))
        return Int64(min(elapsed * Double(bytesLeft) / Double(start.bytes - bytesLeft), 1e15))
    }
}

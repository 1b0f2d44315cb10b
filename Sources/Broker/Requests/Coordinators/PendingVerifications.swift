internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// The writes that wait for a transaction coordinator. Callable from any thread.
///
/// A write is *pending* from `add` until it gets its codes, once. Inputs: the coordinator's response, and each new view.
/// If the leader epoch of one of its partitions ends first, that partition gets NOT_LEADER_OR_FOLLOWER. The others get
/// COORDINATOR_NOT_AVAILABLE, as after a timeout, so the client sends them again.
final class PendingVerifications: Sendable {
    struct Write: Sendable {
        let partitions: [TopicPartition]
        /// The view in which this broker led them.
        let cluster: ClusterView
        let answer: TransactionVerifier.Answer
    }

    private let view: CurrentView
    private let table = Guarded<(writes: [Int: Write], last: Int)>(([:], 0))

    init(view: CurrentView) { self.view = view }

    /// Returns the number for `finish`.
    func add(_ write: Write) -> Int {
        let number = table.withLock { table in
            table.last += 1
            table.writes[table.last] = write
            return table.last
        }
        // The view may have changed since the request took it.
        endIfOutdated(number, write, in: view.now)
        return number
    }

    /// Does nothing if the write has got its codes already.
    func finish(_ number: Int, _ codes: [ErrorCode]) {
        table.withLock { $0.writes.removeValue(forKey: number) }?.answer(codes)
    }

    /// Call it after each new view.
    func endOutdated() {
        let (writes, now) = (table.withLock { $0.writes }, view.now)
        for (number, write) in writes.sorted(by: { $0.key < $1.key }) {
            endIfOutdated(number, write, in: now)
        }
    }

    private func endIfOutdated(_ number: Int, _ write: Write, in now: ClusterView) {
        if now === write.cluster { return }
        let codes = write.partitions.map { id -> ErrorCode in
            now.hasSameLeadership(of: id, as: write.cluster)
                ? .coordinatorNotAvailable : .notLeaderOrFollower
        }
        if codes.contains(.notLeaderOrFollower) { finish(number, codes) }
    }
}

extension ClusterView {
    fileprivate func hasSameLeadership(of id: TopicPartition, as other: ClusterView) -> Bool {
        let (own, theirs) = (image.topic(named: id.topic), other.image.topic(named: id.topic))
        return own?.id == theirs?.id
            && own?[id.partition]?.leaderEpoch == theirs?[id.partition]?.leaderEpoch
    }
}

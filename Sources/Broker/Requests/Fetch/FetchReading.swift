internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Reads the partitions of one fetch, as often as it takes until there is enough.
struct FetchReading: Sendable {
    var plan: FetchPlan
    let version: Int16
    let view: CurrentView
    let maxBytes: Int
    let minBytes: Int
    let isolation: Isolation
    /// nil for a consumer.
    let follower: FetchingFollower?
    let connection: UInt64
    /// nil sends records unchecked.
    let checks: ReadChecks?
    /// Where a consumer stands (`client.rack`); empty where it does not say.
    var rack = ""
    /// Not even one batch is read.
    var isThrottled = false

    /// - Parameter isNews: false where the same fetch is read again.
    func read(isNews: Bool = false) -> FetchOutcome {
        var outcome = FetchOutcome(capacity: plan.targets.count, isForFollower: follower != nil)
        _ = read(into: &outcome, isNews: isNews) { false }
        return outcome
    }

    /// Reads the targets that `outcome` does not have yet. Returns false if it has stopped before the last.
    ///
    /// - Parameter mustStop: asked between two targets.
    func read(into outcome: inout FetchOutcome, isNews: Bool, mustStop: () -> Bool) -> Bool {
        let cluster = view.now
        let first = outcome.targets.count
        for index in first..<plan.targets.count {
            if index > first, mustStop() { return false }
            read(plan.targets[index], in: cluster, into: &outcome, isNews: isNews)
        }
        outcome.isEnough =
            outcome.hasError || outcome.byteCount >= minBytes || outcome.isCutShort
            || plan.targets.count >= plan.partitionCount && !outcome.sources.contains { $0 != nil }
        if outcome.isChecking { outcome.isEnough = false }
        return true
    }

    /// Reads one more target.
    ///
    /// - Parameter known: the partition that the target has been found to be in this view.
    func read(
        _ target: FetchTarget, known: Partition? = nil, in cluster: ClusterView,
        into outcome: inout FetchOutcome, isNews: Bool
    ) {
        let room = max(maxBytes - outcome.byteCount - outcome.checkingCount, 0)
        var source: Partition?
        do throws(Refusal) {
            let partition =
                if let known, known.isLeading { known } else { try partition(target, in: cluster) }
            source = partition
            let nearer = nearerReplica(of: partition, target, in: cluster)
            let isFirst = outcome.byteCount == 0 && !outcome.isChecking
            var (read, checkingCount) = try readChecked(
                target, of: partition, room: nearer == nil ? room : 0,
                minOneBatch: nearer == nil && !isThrottled && isFirst, isNews: isNews)
            read.preferred = nearer
            outcome.noteChecking(checkingCount)
            outcome.add(target, of: partition, read)
            if !partition.isLeading { sendBackIfBehind(from: partition, in: cluster, &outcome) }
        } catch {
            // The leader may have what a follower lacks, and such a consumer would reset its position.
            if let source, !source.isLeading, mayExpectLeader(target),
                error.code != .notLeaderOrFollower
            {
                let refusal = Refusal(.notLeaderOrFollower, "only the leader can answer this fetch")
                return outcome.add(target, of: source, refusal)
            }
            add(error, to: &outcome, for: target, of: source)
            if error.code == .kafkaStorageError {
                sendBackIfOutOfSync(target, in: cluster, &outcome)
            }
        }
    }

    func add(
        _ error: Refusal, to outcome: inout FetchOutcome, for target: FetchTarget,
        of source: Partition?
    ) {
        if error.code == .offsetOutOfRange, let source {
            checks?.checkLastSent(of: source, to: reader, asking: nil)
        }
        outcome.add(target, of: source, error)
    }

    var reader: SentPlaces.Reader {
        SentPlaces.Reader(connection: connection, isFollower: follower != nil)
    }

    /// What may be sent for one target, and how many bytes are withheld until they have been checked.
    private func readChecked(
        _ target: FetchTarget, of partition: Partition, room: Int, minOneBatch: Bool, isNews: Bool
    ) throws(Refusal) -> (read: PartitionSlice, checkingCount: Int) {
        var found = try read(
            target, of: partition, room: room, minOneBatch: minOneBatch, isNews: isNews)
        guard found.slice.count > 0, !found.isArchived, let checks else { return (found, 0) }
        if isNews, checks.checkLastSent(of: partition, to: reader, asking: target.fetchOffset) {
            found = try read(target, of: partition, room: room, minOneBatch: minOneBatch)
        }
        let checkingCount = try withholdUnchecked(&found, of: partition)
        return (found, checkingCount)
    }

    /// Shortens a slice to what may be sent. Returns how many bytes are being checked.
    @inline(__always) func withholdUnchecked(
        _ found: inout PartitionSlice, of partition: Partition
    ) throws(Refusal) -> Int {
        switch checks?.verdict(on: found.slice, of: partition) {
        case .send, nil: break
        case .checking: return exchange(&found, with: found.prefix(0)).slice.count
        case .sendOnly(let count): found = found.prefix(count)
        case .refuse(let refusal): throw refusal
        }
        return 0
    }

    /// The partition as its leader has it, or as a follower does that may serve this consumer.
    func partition(
        _ target: FetchTarget, in cluster: ClusterView
    ) throws(Refusal) -> Partition {
        let topic = version >= 13 ? try cluster.topicName(target.topicID) : target.topic
        if follower == nil, version >= 11 {
            let replica = try cluster.replica(topic, target.partition)
            if replica.isLeading || !mayExpectLeader(target) || replica.servesAnyConsumer {
                return replica
            }
        }
        return try cluster.partition(topic, target.partition)
    }

    /// A consumer that names neither the leader epoch nor its rack may take any broker for the leader.
    func mayExpectLeader(_ target: FetchTarget) -> Bool {
        follower == nil && target.currentLeaderEpoch < 0 && rack.isEmpty
    }

    /// Whether a consumer is in another rack than this broker, and consumers are to read near by.
    func mayRedirect(in cluster: ClusterView) -> Bool {
        !rack.isEmpty && follower == nil && version >= 11
            && cluster.settings.replicas.selectsByRack && cluster.settings.rack?.exact != rack.exact
    }

    /// The replica in a consumer's rack, if it is to read there.
    private func nearerReplica(
        of partition: Partition, _ target: FetchTarget, in cluster: ClusterView
    ) -> BrokerID? {
        guard mayRedirect(in: cluster), partition.isLeading else { return nil }
        return partition.followers(having: target.fetchOffset).first { id in
            guard let broker = cluster.image.broker(id) else { return false }
            return broker.isActive && broker.rack?.exact == rack.exact
        }
    }

    /// What there is for one target, whether or not it may be sent.
    ///
    /// - Parameter room: the most bytes, whatever the client allows for the partition.
    func read(
        _ target: FetchTarget, of partition: Partition, room: Int, minOneBatch: Bool,
        isNews: Bool = false
    ) throws(Refusal) -> PartitionSlice {
        let maxBytes = min(max(target.maxBytes, 0), room)
        let epoch = LeaderEpoch(target.currentLeaderEpoch)
        guard let follower else {
            return try partition.read(
                from: target.fetchOffset, in: epoch, isolation: isolation, maxBytes: maxBytes,
                minOneBatch: minOneBatch)
        }
        return try partition.read(
            by: follower, in: epoch, from: target.fetchOffset,
            lastEpoch: target.lastEpoch,
            logStart: target.logStart, lacksNote: target.lacksNote, maxBytes: maxBytes,
            minOneBatch: minOneBatch, isNews: isNews)
    }
}

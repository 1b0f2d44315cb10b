internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// Decides which archives of a broker's replicas are inspected. One loop owns it.
///
/// An archive is due:
/// - when a read, an upload or an eviction has met a lost object;
/// - when the bucket may have lost objects;
/// - on its leader soon after the election, and then once a day;
/// - when its head changes while something is lost.
///
/// Bound: `width` of these inspections at a time. Those that an operator asks for do not wait.
final class ArchiveWatch {
    private static let width = 4
    private static let sweepsPerScrub: Int64 = 24

    private let context: ArchiveInspection.Context
    private var all = PlacedMap<TopicPartition, WatchedArchive>()
    private var waiting = Queue<WatchedArchive>()
    private var running: [WatchedArchive] = []
    /// Those with losses.
    private var damaged: Set<TopicPartition> = []
    /// Is called when a partition's losses may have changed.
    var changed: (TopicPartition) -> Void = { _ in }

    private var now: MonotonicTime { context.bucket.scope.loop.now }
    private var sweepMilliseconds: Int64 {
        context.view.now.settings.archive?.sweepIntervalMilliseconds ?? 0
    }
    /// Late enough for the keeper to have noticed another cluster, and for a leader to go first.
    private var soon: MonotonicTime { now.adding(milliseconds: min(sweepMilliseconds, 60_000)) }

    init(_ context: ArchiveInspection.Context) { self.context = context }

    func losses(of id: TopicPartition) -> [ArchiveLoss] { all[id]?.losses ?? [] }
    func isRepairing(_ id: TopicPartition) -> Bool { all[id]?.isRepairing == true }

    /// By partition.
    var losses: [ArchiveService.Loss] {
        damaged.sorted().compactMap { id in
            guard let one = all[id], let first = one.losses.first else { return nil }
            let reason = one.repairProblem.map { ", and the repair waits: \($0)" } ?? ""
            return ArchiveService.Loss(
                partition: id, objectCount: one.losses.count, sentence: "\(first)\(reason)")
        }
    }

    // MARK: Inputs

    /// The partition is tiered, and its role or its head has changed.
    func update(_ partition: Partition, archive: UUID128) {
        let id = partition.id
        if all[id]?.partition !== partition || all[id]?.archive != archive {
            remove(id)
            let new = WatchedArchive(partition, archive: archive, context)
            new.changed = { [weak self] in self?.note($0) }
            all.insert(new, forKey: id)
        }
        guard let one = all[id] else { return }
        one.nextScrub = partition.electedGeneration == nil ? nil : one.nextScrub ?? soon
        if !one.losses.isEmpty, !one.isInspecting { one.schedule(at: now) }
    }

    func remove(_ id: TopicPartition) {
        all.removeValue(forKey: id)?.stop()
        damaged.remove(id)
    }

    /// Releases the partitions.
    func stop() {
        for one in all.values { remove(one.partition.id) }
        waiting.removeAll()
        running = []
    }

    func suspect(_ id: TopicPartition, key: String?) { all[id]?.suspect(key: key) }

    func suspectAll() {
        for one in all.values {
            one.schedule(at: one.nextScrub == nil ? soon : now, isThorough: true)
        }
    }

    /// Starts the inspections that are due.
    func poll() {
        let now = now
        if waiting.isEmpty {
            for one in all.values {
                if let scrub = one.nextScrub, scrub <= now {
                    one.nextScrub = now.adding(
                        milliseconds: Self.sweepsPerScrub * sweepMilliseconds)
                    one.schedule(at: now, isThorough: true)
                }
                if let due = one.due, due <= now, !one.isInspecting { waiting.append(one) }
            }
        }
        startNext()
    }

    func verify(
        _ request: VerifyArchiveRequest, skips: Bool, _ answer: @escaping WatchedArchive.Answer
    ) {
        let id = TopicPartition(
            topic: request.topic, partition: PartitionIndex(request.partitionIndex))
        guard let one = all[id] else {
            let node = context.view.now.settings.nodeID
            return answer(
                .init(
                    Refusal(
                        .notLeaderOrFollower, "Broker \(node) is not a tiered replica of \(id).")))
        }
        one.verify(request, skips: skips, answer)
    }

    private func note(_ one: WatchedArchive) {
        let id = one.partition.id
        if one.losses.isEmpty { damaged.remove(id) } else { damaged.insert(id) }
        changed(id)
        startNext()
    }

    private func startNext() {
        running.removeAll { !$0.isInspecting }
        guard context.bucketCheck.finding == .right else { return }
        while running.count < Self.width, let next = waiting.popFirst() {
            guard next.due != nil, !next.isInspecting else { continue }
            running.append(next)
            next.inspect()
        }
    }
}

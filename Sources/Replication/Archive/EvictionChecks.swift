internal import ApusArchive
internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat

/// Looks in the bucket for the records that an upkeep wants to evict. One loop owns it.
///
/// States of a partition: *waiting*; *asked*; then *confirmed* up to an offset for a few seconds, and *refused* for a
/// while if the bucket lacks something or fails. Bound: `width` checks at a time.
final class EvictionChecks {
    /// What an upkeep goes by.
    struct Results: Sendable {
        fileprivate var confirmed: [TopicPartition: Confirmation] = [:]
        fileprivate var refused: Set<TopicPartition> = []

        /// The records below this offset are deleted, or were in the bucket a moment ago.
        func safeEnd(of id: TopicPartition, under head: ArchiveHead, at now: MonotonicTime)
            -> Offset
        {
            guard let found = confirmed[id], found.archive == head.archive,
                now.milliseconds(since: found.time) < EvictionChecks.validMilliseconds
            else { return head.start }
            return max(found.end, head.start)
        }

        func isRefused(_ id: TopicPartition) -> Bool { refused.contains(id) }
    }

    struct Request: Sendable {
        let partition: Partition
        let offsets: Range<Offset>
    }

    fileprivate struct Confirmation {
        let archive: UUID128
        let end: Offset
        let time: MonotonicTime
    }

    static let width = 8
    fileprivate static let validMilliseconds: Int64 = 10_000

    private let bucket: Bucket
    private let bucketCheck: BucketCheck
    private let watch: ArchiveWatch
    private var waiting = Queue<Request>()
    /// Those that are waiting or asked.
    private var open: Set<TopicPartition> = []
    private var askedCount = 0
    private var backoffs: [TopicPartition: Backoff] = [:]
    private(set) var results = Results()
    /// Is called when an upkeep may get further with the partition.
    var ready: (TopicPartition) -> Void = { _ in }

    init(_ bucket: Bucket, _ bucketCheck: BucketCheck, _ watch: ArchiveWatch) {
        self.bucket = bucket
        self.bucketCheck = bucketCheck
        self.watch = watch
    }

    func ask(_ requests: [Request]) {
        for request in requests where !results.isRefused(request.partition.id) {
            if open.insert(request.partition.id).inserted { waiting.append(request) }
        }
        startNext()
    }

    /// The partition has gone, or a loss was found in its archive.
    func forget(_ id: TopicPartition) { (results.confirmed[id], backoffs[id]) = (nil, nil) }

    /// The bucket is in doubt, or the broker stops.
    func forgetAll() {
        results.confirmed = [:]
        while let request = waiting.popFirst() { open.remove(request.partition.id) }
    }

    private func startNext() {
        while askedCount < Self.width, let request = waiting.popFirst() {
            let partition = request.partition
            guard let head = partition.tier?.head, let archive = bucket.archive(of: partition, head)
            else {
                open.remove(partition.id)
                continue
            }
            askedCount += 1
            ArchiveCheck.confirm(
                request.offsets, in: archive, known: watch.losses(of: partition.id), bucket.reader,
                then: bucket.scope.callback { [self] in finish(partition.id, $0) })
        }
    }

    private func finish(_ id: TopicPartition, _ result: Result<ArchiveFindings, ArchiveError>) {
        askedCount -= 1
        open.remove(id)
        switch result {
        case .failure(let error):
            bucket.report("the eviction of \(id) waits: \(error)")
            if bucketCheck.finding == .right { bucketCheck.run() }
            refuse(id)
        case .success(let findings):
            // A loss may have been found meanwhile.
            let known = watch.losses(of: id).filter {
                $0.offsets.upperBound > findings.checked.lowerBound
            }
            results.confirmed[id] = Confirmation(
                archive: findings.archive.head.archive,
                end: min(findings.soundEnd, known.first?.offsets.lowerBound ?? findings.soundEnd),
                time: bucket.world.clock.monotonic())
            if let loss = findings.losses.first { watch.suspect(id, key: loss.key) }
            if findings.losses.isEmpty, results.confirmed[id]?.end == findings.soundEnd {
                backoffs[id] = nil
            } else {
                refuse(id)
            }
        }
        ready(id)
        startNext()
    }

    private func refuse(_ id: TopicPartition) {
        results.refused.insert(id)
        bucket.scope.schedule(after: backoffs[id, default: Backoff(200...30_000)].next()) {
            [self] in
            results.refused.remove(id)
            ready(id)
        }
    }
}

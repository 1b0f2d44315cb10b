internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// What the programs of a `StandbySeed` were told, and the checks against what the sites have.
///
/// Each order gets one result in each of the two partitions of `results`, in a transaction with the offset after it.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class StandbyLedger: @unchecked Sendable {
    static let (orders, results) = ("orders", "results")

    let partitions: Int
    private let judge: Judge
    var isWriting = true
    private var orderCount = 0
    /// The orders that the present site must have.
    var acknowledged: Set<String> = []
    var handled: Set<String> = []
    /// The results that a reader of committed records has got from a standby, as partition, offset and value.
    var seenOnStandby: Set<String> = []

    init(partitions: Int, judge: Judge) {
        self.partitions = partitions
        self.judge = judge
    }

    func nextOrder() -> String {
        orderCount += 1
        return "\(orderCount)"
    }

    var allPartitions: [(topic: String, index: Int)] {
        (0..<partitions).map { (Self.orders, $0) } + (0..<2).map { (Self.results, $0) }
    }

    /// What the site's programs have yet to do; nil if they are done. Accuses of what they can never undo.
    func unfinishedWork(on site: StandbySite) -> String? {
        let orders = (0..<partitions).flatMap {
            site.log(Self.orders, $0).committedValues.map(\.value)
        }
        let known = Set(orders)
        judge.require(known.count == orders.count, "\(site.name) has an order twice")
        if let lost = acknowledged.subtracting(known).min() {
            return "\(site.name) has order \(lost)"
        }
        var (missing, readable): (String?, Set<String>) = (nil, [])
        for index in 0..<2 {
            var found: Set<String> = []
            for (offset, value) in site.log(Self.results, index).committedValues {
                judge.require(
                    found.insert(value).inserted,
                    "order \(value) has two results in partition \(index)")
                judge.require(
                    known.contains(value),
                    "\(site.name) has the result of order \(value), and not that")
                readable.insert("\(index) \(offset) \(value)")
            }
            missing =
                missing
                ?? known.subtracting(found).min().map {
                    "order \($0) has a result in partition \(index)"
                }
        }
        if let gone = seenOnStandby.subtracting(readable).min() {
            return "\(site.name) has the result '\(gone)', which was read there"
        }
        return missing
            ?? known.subtracting(handled).min().map { "the readers do not skip order \($0)" }
    }

    /// The standby's batches with the source's epochs begin the source's log, at the same offsets.
    func requirePrefix(_ standby: StandbySite, of source: StandbySite, epochs: ClosedRange<Int32>) {
        for (topic, index) in allPartitions {
            let theirs = source.log(topic, index).batches
            for log in standby.logs(topic, index) {
                let copied = log.batches.prefix { epochs.contains($0.epoch) }
                judge.require(
                    theirs.starts(with: copied),
                    "\(topic)-\(index) of \(standby.name) is not a prefix")
                judge.require(
                    log.batches.dropFirst(copied.count).allSatisfy { $0.epoch > epochs.upperBound },
                    "\(topic)-\(index) of \(standby.name) has a low leader epoch after the promotion"
                )
            }
        }
    }

    /// No offset of the stored point is ahead of its records.
    func requireRecordsOfOffsets(on standby: StandbySite) {
        guard let image = standby.nodes.image else { return }
        for group in image.standby?.point.groups ?? [] {
            for entry in group.offsets {
                let logs = standby.logs(
                    image.topic(entry.topicId)?.name ?? "", Int(entry.partition))
                let end = logs.map(\.end).max() ?? 0
                judge.require(
                    entry.offset <= end,
                    "group \(group.id) has offset \(entry.offset) on \(standby.name), ahead of its records (\(end))"
                )
            }
        }
    }
}

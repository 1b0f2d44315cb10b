internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A consumer of the committed records of one partition, from offset 0 on. It goes back only if it stays out of range.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class CommittedReader: @unchecked Sendable {
    private let partition: Int
    private let topic: SimulatedTopic
    private let ledger: TransactionLedger
    private let judge: Judge
    private let link: TransactionLink
    private(set) var records: [TransactionLedger.Found] = []
    private var next: Int64 = 0
    private var highWatermark: Int64 = -1
    /// Answers that have to come before it knows the end.
    private var awaited = 0
    /// Responses in a row that called its position out of range.
    private var refusals = 0
    /// An excuse counts once for each record, though a run may have several audits.
    private var excused: Set<TransactionMark> = []

    private static let mostRefusals = 20

    init(
        _ name: String, of topic: SimulatedTopic, partition: Int, _ ledger: TransactionLedger,
        in scene: ClusterScene, seed: UInt64
    ) {
        (self.partition, self.topic, self.ledger) = (partition, topic, ledger)
        judge = scene.judge
        link = TransactionLink("\(name)-\(partition)", of: topic, in: scene, seed: seed)
    }

    /// It has read all there is: no transaction is open.
    var isAtEnd: Bool { awaited == 0 && next == highWatermark }
    /// Looks for the end again. One answer may be on its way, and know less.
    func lookForEnd() { awaited = 2 }
    var standing: String {
        "readers of committed records are held up at offset \(next) of \(highWatermark) in partition "
            + "\(partition)"
    }

    func start() {
        link.start()
        fetch()
    }

    func stop() { link.stop() }

    /// Requires that it has read all of these that lie below its position.
    func requireRecords(_ all: [TransactionLedger.Found]) {
        let own = Set(records.map(\.mark))
        for record in all where record.offset < next && !own.contains(record.mark) {
            if !excused.insert(record.mark).inserted { continue }
            if ledger.excuses(skipping: record.offset, in: partition) { continue }
            return judge.accuse(
                "partition \(partition) offset \(record.offset): a reader has skipped \(record.mark)"
            )
        }
    }

    private func fetch() {
        let request = CommittedRecords.request(topic.name, partition, from: next)
        link.ask(.leader(partition), request, version: 11) {
            $0.partition?.errorCode
        } done: {
            [weak self] response in
            self?.answered(response)
        }
    }

    private func answered(_ response: FetchResponse) {
        if response.isOutOfRange, ledger.excuses(outOfRange: next, in: partition) {
            refusals += 1
            if refusals > Self.mostRefusals { next = 0 }
            highWatermark = -1
            return link.later(50...200) { [weak self] in self?.fetch() }
        }
        refusals = 0
        guard let data = response.partition, data.errorCode == 0 else {
            return judge.accuse(
                "error \(response.partition?.errorCode ?? -1) at offset \(next) of partition "
                    + "\(partition)")
        }
        do throws(BatchError) {
            let found = try CommittedRecords(data, from: next)
            for record in found.records { ledger.read(record, in: partition) }
            records += found.records
            (next, highWatermark) = (found.next, data.highWatermark)
            awaited = max(awaited - 1, 0)
        } catch {
            judge.accuse("partition \(partition) from offset \(next) on: \(error)")
        }
        link.later(0...50) { [weak self] in self?.fetch() }
    }
}

extension FetchResponse {
    /// Of a request for one.
    var partition: PartitionData? { responses.first?.partitions.first }

    var isOutOfRange: Bool { partition?.errorCode == ErrorCode.offsetOutOfRange.rawValue }
}

internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A client that asks the leader of one partition at random: it fetches from anywhere at both isolation levels,
/// looks offsets and epochs up, commits offsets, and deletes records.
///
/// It chooses from what responses have told it. `LeaderCheck` judges the responses.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ArchiveProbe: @unchecked Sendable {
    static let group = "group"

    private let partition: Int
    private let deletes: Bool
    private let ledger: ArchiveLedger
    private let link: ClusterLink
    private let coordinator: TransactionLink
    private unowned let scene: ClusterScene
    private var random: SeededRandom
    /// The log start and the high watermark that it was told last.
    private var range: ClosedRange<Int64> = 0...0
    private var position: Int64 = 0
    private var epochs: [Int32] = []
    private var isCommitting = false
    /// It reads everything once, in order, and then stops.
    private var isAuditing = false
    private(set) var hasReadAll = false
    /// By the last fetch.
    private(set) var hasOpenTransaction = false
    /// Fetches that brought records.
    private(set) var readCount = 0

    init(
        of topic: SimulatedTopic, partition: Int, deletes: Bool, _ ledger: ArchiveLedger,
        in scene: ClusterScene, seed: UInt64
    ) {
        (self.partition, self.deletes, self.ledger, self.scene) = (
            partition, deletes, ledger, scene
        )
        random = SeededRandom(seed: seed)
        link = ClusterLink("probe-\(partition)", of: topic, in: scene, seed: random.next())
        coordinator = TransactionLink(
            "committer-\(partition)", of: topic, in: scene, seed: random.next())
    }

    func start() {
        link.start()
        coordinator.start()
        goOn(after: nil)
    }

    func stop() {
        link.stop()
        coordinator.stop()
    }

    func audit() { (isAuditing, range, position) = (true, 0...0, -1) }

    var standing: String {
        "the audit of \(ledger.name)-\(partition) is at offset \(position) of \(range)"
    }

    private func goOn(after code: Int16?) {
        guard code == 0 || code == ErrorCode.offsetOutOfRange.rawValue else {
            let error = code.map { ErrorCode(rawValue: $0) ?? .unknownServerError }
            if let error, !error.mayHaveMoved { ledger.accuse(partition, "a probe gets \(error)") }
            return link.refresh(after: 20...150) { [weak self] in self?.step() }
        }
        link.later(isAuditing ? 0...0 : 10...150) { [weak self] in self?.step() }
    }

    private func step() {
        guard let leader = link.known[partition], leader.leader > 0 else { return goOn(after: nil) }
        let check = LeaderCheck(partition, of: ledger, at: scene.nodes[Int(leader.leader) - 1])
        if isAuditing {
            if position < 0 { return lookUp(-2, leader.epoch, check) }
            return hasReadAll ? () : fetch(isCommitted: true, leader.epoch, check)
        }
        switch random.below(20) {
        case 0..<3:
            lookUp(
                scene.agenda.clock.wall().rawValue - Int64(random.below(12_000)), leader.epoch,
                check)
        case 3..<6: lookUp([-1, -2, -2, -3, -5][random.below(5)], leader.epoch, check)
        case 6..<8 where !epochs.isEmpty:
            findEnd(of: epochs[random.below(epochs.count)], leader.epoch, check)
        case 8 where deletes && random.chance(4): deleteRecords()
        default:
            if random.chance(2) { position = randomOffset() }
            if random.chance(6) { commit(position) }
            fetch(isCommitted: random.chance(2), leader.epoch, check)
        }
    }

    /// A log with a gap has its records near the two ends.
    private func randomOffset() -> Int64 {
        if range.count < 100_000 || random.chance(5) {
            return range.lowerBound + Int64(random.below(range.count))
        }
        let distance = Int64(random.below(200))
        return random.chance(2) ? range.lowerBound + distance : range.upperBound - distance
    }

    private func fetch(isCommitted: Bool, _ epoch: Int32, _ check: LeaderCheck) {
        let (offset, isAudit) = (position, isAuditing)
        var request = CommittedRecords.request(ledger.name, partition, from: offset)
        request.isolationLevel = isCommitted ? 1 : 0
        request.topics[0].partitions[0].currentLeaderEpoch = epoch
        request.topics[0].partitions[0].partitionMaxBytes =
            [1, 700, 5000][isAudit ? 2 : random.below(3)]
        link.askLeader(of: partition, request, version: 12) { [self] result in
            let data = try? result.get().partition
            guard let data, isAudit == isAuditing else { return goOn(after: nil) }
            let batches = check.fetched(data, from: offset, isCommitted: isCommitted)
            if data.errorCode == ErrorCode.offsetOutOfRange.rawValue {
                return lookUp(-2, epoch, check)
            }
            if data.errorCode == 0 {
                range = data.logStartOffset...max(data.logStartOffset, data.highWatermark)
                position = batches.last?.end ?? offset
                hasOpenTransaction = data.lastStableOffset < data.highWatermark
                readCount += batches.isEmpty ? 0 : 1
                epochs = Set(epochs + batches.map(\.stored.epoch)).sorted()
                hasReadAll =
                    isAudit
                    && position >= (ledger.mayStayOpen ? data.lastStableOffset : data.highWatermark)
            }
            goOn(after: data.errorCode)
        }
    }

    private func lookUp(_ time: Int64, _ epoch: Int32, _ check: LeaderCheck) {
        let request = ListOffsetsRequest(time, in: ledger.name, partition, epoch: epoch)
        link.askLeader(of: partition, request, version: 10) { [self] result in
            let found = try? result.get().topics.first?.partitions.first
            if let found, found.errorCode == 0 {
                check.found(found.offset, timestamp: found.timestamp, for: time)
                if time == -2 {
                    (range, position) = (
                        found.offset...max(found.offset, range.upperBound), found.offset
                    )
                }
            }
            goOn(after: found?.errorCode)
        }
    }

    private func findEnd(of sought: Int32, _ epoch: Int32, _ check: LeaderCheck) {
        var request = OffsetForLeaderEpochRequest()
        request.replicaId = -1
        request.topics = [.with { $0.topic = ledger.name }]
        request.topics[0].partitions = [
            .with {
                ($0.partition, $0.currentLeaderEpoch, $0.leaderEpoch) = (
                    Int32(partition), epoch, sought
                )
            }
        ]
        link.askLeader(of: partition, request, version: 4) { [self] result in
            let found = try? result.get().topics.first?.partitions.first
            if let found, found.errorCode == 0 {
                check.found(end: found.endOffset, ofEpoch: sought)
            }
            goOn(after: found?.errorCode)
        }
    }

    private func deleteRecords() {
        let offset =
            range.lowerBound + Int64(random.below(range.count) / (random.chance(3) ? 1 : 4))
        ledger.partitions[partition].deletionLimit = max(
            ledger.partitions[partition].deletionLimit, offset)
        var request = DeleteRecordsRequest()
        request.timeoutMs = 2000
        request.topics = [.with { $0.name = ledger.name }]
        request.topics[0].partitions = [
            .with { ($0.partitionIndex, $0.offset) = (Int32(partition), offset) }
        ]
        link.askLeader(of: partition, request, version: 2) { [self] result in
            let code = try? result.get().topics.first?.partitions.first?.errorCode
            if code == 0, ledger.partitions[partition].start < offset {
                ledger.accuse(
                    partition,
                    "DeleteRecords up to \(offset) succeeds before the head has that start")
            }
            goOn(after: code)
        }
    }

    private func commit(_ offset: Int64) {
        if exchange(&isCommitting, with: true) { return }
        ledger.partitions[partition].commits.insert(offset)
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = (Self.group, [.with { $0.name = ledger.name }])
        request.topics[0].partitions = [
            .with {
                ($0.partitionIndex, $0.committedOffset, $0.committedMetadata) = (
                    Int32(partition), offset, "note"
                )
            }
        ]
        coordinator.ask(.group(Self.group), request, version: 8) {
            $0.topics.first?.partitions.first?.errorCode
        } done: { [weak self] _ in
            self?.isCommitting = false
        }
    }
}

extension ListOffsetsRequest {
    init(_ time: Int64, in topic: String, _ partition: Int, epoch: Int32 = -1) {
        self.init()
        (replicaId, timeoutMs, topics) = (-1, 2000, [.with { $0.name = topic }])
        topics[0].partitions = [
            .with {
                ($0.partitionIndex, $0.currentLeaderEpoch, $0.timestamp) = (
                    Int32(partition), epoch, time
                )
            }
        ]
    }
}

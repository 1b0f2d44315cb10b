internal import ApusArchive
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
internal import ApusWireProtocol

/// One check of a partition's archive by one of its replicas, and the repair that it calls for. One loop owns it.
///
///     checking → identifying → repairing → committing → waiting for the head → checking
///
/// It ends when a check finds no loss, when no repair can improve the archive, or after a failure. Losses count
/// only if the bucket still has the folder's identity and the head has not moved on.
final class ArchiveInspection {
    /// What an inspection works with.
    struct Context {
        let bucket: Bucket
        let view: CurrentView
        let bucketCheck: BucketCheck
        let repairs: HeadChanges
    }

    struct Order {
        /// See `ArchiveCheck`.
        var downloaded = Offset.zero..<Offset.zero
        var suspects: Set<String> = []
        var known: [ArchiveLoss] = []
        /// No repair is tried for just these losses, because one has been.
        var hopeless: [ArchiveLoss] = []
        /// See `ArchiveRepair`.
        var skipped = Offset.zero..<Offset.zero
    }

    struct Outcome {
        var losses: [ArchiveLoss] = []
        var repaired: [ArchiveLoss] = []
        var objectCount = 0
        var downloadedBytes: Int64 = 0
        /// Why the archive could not be checked.
        var checkProblem: String?
        /// Why no repair could be tried or committed.
        var repairProblem: String?
    }

    private static let checkLimit = 6
    /// For the metadata to show a committed head.
    private static let headWaitMilliseconds: Int64 = 30_000

    private let partition: Partition
    private let context: Context
    private let scope: Scope
    private let found: ([ArchiveLoss]) -> Void
    private let done: (Outcome) -> Void
    private var order: Order
    private var outcome = Outcome()
    private var checkCount = 0
    /// A leader uploads nothing meanwhile, because that would spoil the repair.
    private(set) var isRepairing = false

    private var bucket: Bucket { context.bucket }

    /// - Parameter found: gets the losses whenever they are known.
    init(
        of partition: Partition, _ order: Order, _ context: Context,
        found: @escaping ([ArchiveLoss]) -> Void, done: @escaping (Outcome) -> Void
    ) {
        self.partition = partition
        self.order = order
        self.context = context
        self.found = found
        self.done = done
        scope = context.bucket.scope.makeChild()
    }

    /// No callback follows.
    func stop() { scope.end() }

    func start() { scope.schedule(after: 0) { [self] in check() } }

    private func check() {
        guard let head = partition.tier?.head, let archive = bucket.archive(of: partition, head)
        else { return accept([]) }
        checkCount += 1
        var check = ArchiveCheck(archive)
        (check.downloaded, check.suspects) = (order.downloaded, order.suspects)
        check.known = order.known
        check.bytesPerSecond = context.view.now.settings.archive?.fetchBytesPerSecond
        check.isWanted = { [scope] in scope.isOpen }
        let checked = scope.callback { [self] (result: Result<ArchiveFindings, ArchiveError>) in
            switch result {
            case .failure(let error): fail("\(error)")
            case .success(let findings): judge(findings)
            }
        }
        check.run(bucket.reader, then: checked)
    }

    private func judge(_ findings: ArchiveFindings) {
        outcome.objectCount = findings.objectCount
        outcome.downloadedBytes += findings.downloadedBytes
        // The pieces under a lost manifest or page have not been downloaded yet.
        if findings.losses.allSatisfy(\.isPiece) { order.downloaded = .zero..<Offset.zero }
        (order.suspects, order.known) = ([], findings.losses)
        if findings.losses.isEmpty { return accept([]) }
        context.bucketCheck.run(
            then: scope.whileOpen { [self] finding in
                guard finding == .right else {
                    return fail(context.bucketCheck.problem ?? "the bucket has not been checked")
                }
                consider(findings)
            })
    }

    private func consider(_ findings: ArchiveFindings) {
        let losses = findings.losses
        let obstacle = obstacle
        isRepairing = obstacle == nil && losses != order.hopeless
        guard partition.tier?.head?.version == findings.archive.head.version else {
            return checkAgain()
        }
        outcome.repairProblem = obstacle
        guard isRepairing else { return accept(losses) }
        outcome.losses = losses
        found(losses)
        repair(findings)
    }

    private func checkAgain() {
        if checkCount < Self.checkLimit { return check() }
        fail("its head keeps changing")
    }

    // MARK: Repairing

    private var obstacle: String? {
        guard let folder = context.view.now.image.archiveFolder else {
            return "the archive has no folder yet"
        }
        return folder.writeObstacle
    }

    private func repair(_ findings: ArchiveFindings) {
        let (log, head, isLeader) = (
            partition.currentLog, findings.archive.head, partition.electedGeneration != nil
        )
        var repair = ArchiveRepair(findings, log: log, topic: partition.id.topic, bucket.uploads)
        repair.skipped = order.skipped
        // A leader that cannot install has to do without a log. A follower leaves that to its leader.
        repair.needsLog = !isLeader
        repair.isWanted = { [scope, partition] in
            scope.isOpen && partition.tier?.head?.version == head.version
        }
        let written = scope.callback { [self] (result: Result<ArchiveHead?, ArchiveError>) in
            if partition.tier?.head?.version != head.version { return checkAgain() }
            switch result {
            case .success(nil): accept(findings.losses)
            case .success(let next?): commit(next, repairing: findings.losses)
            case .failure(let error):
                if case .damagedLog(let place) = error {
                    bucket.suspect(partition, at: place.offset)
                }
                outcome.repairProblem = "\(error)"
                accept(findings.losses)
            }
        }
        repair.run(then: written)
    }

    private func commit(_ head: ArchiveHead, repairing losses: [ArchiveLoss]) {
        let change = AlterArchivesRequest.Change(.repair, head, of: partition, in: .none)
        let answered = scope.whileOpen { [self] (isAccepted: Bool) in
            if isAccepted {
                outcome.repaired += losses.filter { !outcome.repaired.contains($0) }
                let deadline = scope.loop.now.adding(milliseconds: Self.headWaitMilliseconds)
                return waitForHead(version: head.version, until: deadline)
            }
            if partition.tier?.head?.version ?? .max >= head.version { return checkAgain() }
            outcome.repairProblem = "the controller has refused the new head"
            accept(losses)
        }
        context.repairs.add(change, done: answered)
    }

    private func waitForHead(version: Int64, until deadline: MonotonicTime) {
        if partition.tier?.head?.version ?? .max >= version { return checkAgain() }
        guard scope.loop.now < deadline else { return fail("the broker's metadata lags") }
        scope.schedule(after: 20) { [self] in waitForHead(version: version, until: deadline) }
    }

    // MARK: Ending

    private func accept(_ losses: [ArchiveLoss]) {
        outcome.losses = losses
        outcome.repaired.removeAll(where: losses.contains)
        if losses.isEmpty { outcome.repairProblem = nil }
        found(losses)
        stop()
        done(outcome)
    }

    private func fail(_ reason: String) {
        outcome.checkProblem = "the archive of \(partition.id) cannot be checked: \(reason)"
        stop()
        done(outcome)
    }
}

internal import ApusArchive
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What a replica knows of the losses in its partition's archive, and when it looks again. One loop owns it.
///
/// States: *resting* until `due`; *inspecting*. An operator's inspection takes the place of any other. While
/// something is lost or a check fails, the next one follows after a growing pause.
final class WatchedArchive {
    typealias Answer = (VerifyArchiveResponse) -> Void

    /// An operator's request, from its first arrival until the next one replaces it.
    private struct Run {
        let id: UUID128
        var askedAt: MonotonicTime
        var answer: Answer?
        var response: VerifyArchiveResponse?
    }

    private static let suspectLimit = 64
    private static let longestWait: Int32 = 30_000

    let partition: Partition
    let archive: UUID128
    private let context: ArchiveInspection.Context
    private var inspection: ArchiveInspection?
    private var run: Run?
    private var suspects: Set<String> = []
    private var hopeless: [ArchiveLoss] = []
    private var backoff = Backoff(100...60_000)
    /// Failing reads start no inspection before this.
    private var restsUntil: MonotonicTime
    private(set) var due: MonotonicTime?
    private(set) var losses: [ArchiveLoss] = []
    /// Why the last repair has failed.
    private(set) var repairProblem: String?
    /// When the leader checks it next without a reason; nil for a follower.
    var nextScrub: MonotonicTime?
    /// Is called when the losses have changed, and when an inspection has ended.
    var changed: (WatchedArchive) -> Void = { _ in }

    private var scope: Scope { context.bucket.scope }
    private var now: MonotonicTime { scope.loop.now }

    var isInspecting: Bool { inspection != nil }
    var isRepairing: Bool { inspection?.isRepairing == true }

    init(_ partition: Partition, archive: UUID128, _ context: ArchiveInspection.Context) {
        self.partition = partition
        self.archive = archive
        self.context = context
        restsUntil = context.bucket.scope.loop.now
    }

    func stop() {
        inspection.take()?.stop()
        due = nil
        context.bucket.unrepaired.withLock { [id = partition.id] in $0[id] = nil }
        run.take()?.answer?(.error(.notLeaderOrFollower))
    }

    // MARK: The broker's own inspections

    /// - Parameter isThorough: also tries a repair that has been of no use before.
    func schedule(at time: MonotonicTime, isThorough: Bool = false) {
        due = min(due ?? time, time)
        if isThorough { hopeless = [] }
    }

    /// - Parameter key: of an object that seems to be damaged.
    func suspect(key: String?) {
        if let key, suspects.count < Self.suspectLimit, !losses.contains(where: { $0.key == key }) {
            suspects.insert(key)
        }
        if now.milliseconds(since: restsUntil) > backoff.delay { backoff.reset() }
        schedule(at: restsUntil)
    }

    func inspect() {
        var order = ArchiveInspection.Order()
        order.hopeless = hopeless
        start(order) { _ in }
    }

    private func start(
        _ order: ArchiveInspection.Order, then: @escaping (ArchiveInspection.Outcome) -> Void
    ) {
        var order = order
        (order.suspects, order.known, due) = (suspects, losses, nil)
        inspection?.stop()
        inspection = ArchiveInspection(of: partition, order, context) { [self] in
            note($0)
        } done: { [self, order] outcome in
            finish(order, outcome)
            then(outcome)
            changed(self)
        }
        inspection?.start()
    }

    private func note(_ found: [ArchiveLoss]) {
        let before = exchange(&losses, with: found)
        if found == before { return }
        backoff.reset()
        let new = found.filter { !before.contains($0) }
        if let first = new.first {
            let more = new.count > 1 ? ", and \(new.count - 1) more" : ""
            context.bucket.world.log(.error, "the archive of \(partition.id): \(first)\(more)")
        }
        changed(self)
    }

    private func finish(_ order: ArchiveInspection.Order, _ outcome: ArchiveInspection.Outcome) {
        (inspection, repairProblem) = (nil, outcome.repairProblem)
        restsUntil = now.adding(milliseconds: backoff.next())
        if outcome.checkProblem != nil || !losses.isEmpty || due != nil { due = restsUntil }
        if let problem = outcome.checkProblem { return context.bucket.report(problem) }
        suspects.subtract(order.suspects)
        let left = losses.isEmpty ? nil : losses
        context.bucket.unrepaired.withLock { [id = partition.id] in $0[id] = left }
        hopeless = outcome.repairProblem == nil ? losses : []
        guard let first = outcome.repaired.first else { return }
        context.bucket.noteRepair(ofObjects: outcome.repaired.count)
        let extent = losses.isEmpty ? "repaired" : "partly repaired"
        let how = order.skipped.isEmpty ? extent : "\(extent), and skips lost records"
        context.bucket.world.log(.warn, "the archive of \(partition.id) is \(how) (\(first))")
    }

    // MARK: An operator's inspections

    /// Answers with REQUEST_TIMED_OUT while the inspection runs, or waits for another operator's.
    func verify(_ request: VerifyArchiveRequest, skips: Bool, _ answer: @escaping Answer) {
        let wait = Int64(min(max(request.timeoutMs, 0), Self.longestWait))
        if let other = run, other.id != request.run, other.response == nil,
            other.answer != nil || now.milliseconds(since: other.askedAt) < 5000
        {
            return scope.schedule(after: wait) { answer(.error(.requestTimedOut)) }
        }
        if run?.id != request.run { begin(request, skips: skips) }
        if let response = run?.response { return answer(response) }
        respond(.error(.requestTimedOut))
        let askedAt = now
        run = Run(id: request.run, askedAt: askedAt, answer: answer)
        scope.schedule(after: wait) { [self] in
            if run?.askedAt == askedAt { respond(.error(.requestTimedOut)) }
        }
    }

    private func respond(_ response: VerifyArchiveResponse) {
        guard var waiting = run, let answer = waiting.answer.take() else { return }
        waiting.askedAt = now
        run = waiting
        answer(response)
    }

    private func begin(_ request: VerifyArchiveRequest, skips: Bool) {
        run = Run(id: request.run, askedAt: now)
        var order = ArchiveInspection.Order()
        let offsets =
            Offset(request.startOffset)..<Offset(max(request.endOffset, request.startOffset))
        order.downloaded = offsets
        if skips { order.skipped = offsets }
        start(order) { [self] outcome in
            var response = VerifyArchiveResponse(outcome)
            response.localStartOffset = (try? partition.currentLog.logStartOffset.rawValue) ?? .max
            run?.response = response
            respond(response)
        }
    }
}

extension VerifyArchiveResponse {
    init(_ refusal: Refusal) {
        self.init()
        (errorCode, errorMessage) = (refusal.code.rawValue, refusal.message)
    }

    fileprivate init(_ outcome: ArchiveInspection.Outcome) {
        self.init()
        if let problem = outcome.checkProblem {
            (errorCode, errorMessage) = (ErrorCode.kafkaStorageError.rawValue, problem)
        }
        (objectCount, downloadedBytes) = (Int64(outcome.objectCount), outcome.downloadedBytes)
        repairProblem = outcome.repairProblem
        let all = outcome.repaired.map { ($0, true) } + outcome.losses.map { ($0, false) }
        losses = all.messages { message, one in
            let (loss, isRepaired) = one
            (message.key, message.text, message.isRepaired) = (loss.key, "\(loss)", isRepaired)
            message.startOffset = loss.offsets.lowerBound.rawValue
            message.endOffset = loss.offsets.upperBound.rawValue
        }
    }
}

package import ApusCoordinatorShards
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol
internal import LogCore
internal import Synchronization

/// Requests that may wait for an answer; one more is refused.
private let waitingLimit = 100_000

/// How long requests wait for the shard to load. Most have loaded by then, and a client that is
/// refused comes again in seconds only: librdkafka in three.
private let patienceMilliseconds: Int64 = 1000

/// Delay before flushing again after the disk was full.
private let saveMilliseconds: Int64 = 1000

/// Between two attempts to read a partition: at first, and at most.
private let readPauses: ClosedRange<Int64> = 1000...60_000

/// How long an answer waits until its records are committed, as by Kafka's offsets.commit.timeout.ms.
private let commitMilliseconds: Int64 = 5000

/// Why there is no shard.
private enum Absence {
    case loading
    case unread(String)
    case unsaved(String)
    case gone(String)

    /// The answer to requests.
    func refusal(_ subject: String) -> Refusal {
        switch self {
        case .loading: Refusal(.coordinatorLoadInProgress, "the \(subject) are being loaded")
        case .unread(let reason), .unsaved(let reason), .gone(let reason):
            Refusal(.notCoordinator, reason)
        }
    }
}

/// Waits at a partition for a driver. Called through the protocol, the driver's own code would run
/// unspecialised.
private final class Watcher: PartitionWaiter {
    private let body: @Sendable () -> Void

    init(_ body: @escaping @Sendable () -> Void) { self.body = body }
    func wake(at _: Int) { body() }
}

/// Runs a coordinator's shard of one partition of its topic. Every step is a job of its `StepQueue`,
/// so they come one after another.
///
/// States: *loading* (a background thread reads the partition; requests wait a moment for it, then
/// they are refused with COORDINATOR_LOAD_IN_PROGRESS), *active*, *unsaved* (what the shard appended
/// did not get to the disk; a background thread tries again until it is there, and then the shard is
/// reloaded), *unread* (loading has failed, and starts over after a pause), and *gone* (the partition went elsewhere,
/// or its directory is offline). The last three refuse requests with NOT_COORDINATOR. Inputs: requests, transaction
/// markers, `metadataChanged` and `resign` from any thread; the partition's high watermark; timers.
/// Effects are those of the shard: records are appended at once, answers and orders leave when what
/// was appended before them is committed.
///
/// `@unchecked Sendable`: the variables are touched by jobs of `steps` alone; the rest never changes.
package final class ShardDriver<Shard: CoordinatorShard & ~Copyable>: @unchecked Sendable {
    package typealias Step = @Sendable (inout Shard, ShardCall) -> [Shard.Effect]
    /// Called by a job of the driver, when what the order rests on is committed.
    typealias OrderHandler = @Sendable (Shard.Order, ShardDriver<Shard>) -> Void

    private struct Answered: Sendable {
        /// In the order of the answers: a request may be much older.
        let number: UInt64
        let ticket: ShardTicket
        let answer: Shard.Answer
    }

    let partition: Partition
    /// That in which the shard is led here.
    let epoch: LeaderEpoch
    private let steps: StepQueue
    private let lossCount = Atomic(0)
    private let loader: ShardLoader<Shard>
    private let compression: Compression
    private let handleOrder: OrderHandler
    private var world: World { loader.world }

    /// nil unless active; `absence` is why.
    private var shard: Shard?
    private var absence = Absence.loading
    private var readPause = readPauses.lowerBound
    /// Of the high watermark, while the shard is active.
    private var watcher: Watcher?
    private var cluster: MetadataImage
    /// Requests that came before the shard was loaded; nil when none may wait any more.
    private var early: [@Sendable () -> Void]? = []
    private var waiting: [ShardTicket: @Sendable (Result<Shard.Answer, Refusal>) -> Void] = [:]
    private var lastTicket: UInt64 = 0
    private var lastAnswer: UInt64 = 0
    private var answers = CommittedOutputs<Answered>()
    private var orders = CommittedOutputs<Shard.Order>()
    /// Set while answers wait for their commit.
    private var commitTimer: StepQueue.Alarm?
    private var timers: [Shard.Timer: StepQueue.Alarm] = [:]
    private var lastStep = MonotonicTime(nanoseconds: .min)

    init(
        of partition: Partition, _ loader: ShardLoader<Shard>, steps: StepQueue,
        compression: Compression,
        cluster: MetadataImage, handleOrder: @escaping OrderHandler
    ) {
        self.loader = loader
        self.partition = partition
        epoch = partition.leaderEpoch
        self.steps = steps
        self.cluster = cluster
        self.compression = compression
        self.handleOrder = handleOrder
    }
}

// MARK: From any thread

extension ShardDriver where Shard: ~Copyable {
    /// Names the present shard. It changes when that is given up, after which nothing may come of its orders.
    var life: Int { lossCount.load(ordering: .relaxed) }

    /// Begins to load, and lets requests wait for it meanwhile. Once.
    func start() {
        steps.run { [self] in
            let end = steps.now.adding(milliseconds: patienceMilliseconds)
            steps.schedule(at: end) { [self] in submitEarlyRequests() }
            load()
        }
    }

    /// Takes a step for a request. Of the step's answers one is for the request: `answer` gets it,
    /// or the reason why there is none, on any loop, maybe before this returns.
    ///
    /// - Parameter connection: of the request, if there is one.
    func submit(
        version: Int16, client: ShardClient, on connection: (any Connection)?,
        step body: @escaping Step,
        answer: @escaping @Sendable (Result<Shard.Answer, Refusal>) -> Void
    ) {
        // Away from its loop the connection is muted already, or the request's first step is over.
        let held = connection?.loop.isCurrent == true ? connection : nil
        steps.run(for: held) { [self] in accept(version, client, body, answer) }
    }

    /// Takes a step that nobody waits for. Nothing happens where the shard of that `life` is gone.
    func perform(
        in life: Int, _ body: @escaping @Sendable (inout Shard, ShardTime) -> [Shard.Effect]
    ) {
        steps.run { [self] in
            if life != self.life { return }
            let now = now
            step { body(&$0, now) }
        }
    }

    /// Appends the marker that ends a transaction in this partition, and lets the shard know.
    ///
    /// - Parameters:
    ///   - batch: with the marker alone.
    ///   - done: called once, from any thread: when the marker is committed (nil), or will not be.
    func appendMarker(
        _ batch: Bytes, _ marker: AppendedMarker,
        _ done: @escaping @Sendable (Refusal?) -> Void
    ) {
        steps.run { [self] in
            if shard == nil { return done(absence.refusal(Shard.subject)) }
            do throws(Refusal) {
                let result = try append(batch, .marker(marker))
                shard?.replayEnd(of: marker.writer.id, isCommit: marker.isCommit)
                if marker.isSettled(by: result) { return done(nil) }
                partition.whenAcknowledged(result, done)
            } catch {
                done(error)
            }
        }
    }

    /// Gives `body` an overview of the shard, on any loop; nil where it is not loaded, or gone.
    func overview(_ body: @escaping @Sendable (Shard.Overview?) -> Void) {
        steps.run { [self] in body(shard?.overview) }
    }

    /// The cluster's topics, or settings that concern the shard, have changed.
    func metadataChanged(_ image: MetadataImage) {
        steps.run { [self] in
            cluster = image
            shard?.cluster = image
        }
    }

    /// The partition is led elsewhere from now on, or the broker stops: everyone who waits is
    /// refused.
    func resign() {
        steps.run { [self] in giveUp(.gone("this broker no longer leads \(partition.id)")) }
    }
}

// MARK: In a job: the shard's life

extension ShardDriver where Shard: ~Copyable {
    private var now: ShardTime {
        lastStep = max(lastStep, steps.now)
        return ShardTime(monotonic: lastStep, wall: world.clock.wall())
    }

    private func load() {
        guard case .loading = absence else { return }
        let job: @Sendable () -> Void = { [self, cluster] in
            let result = Result { () throws(LogReadError) in try loader.load(in: cluster) }
            steps.run { [self] in loaded(result) }
        }
        if !partition.isBeingCut, world.background.submit(to: .loading, job) { return }
        steps.schedule(at: steps.now.adding(milliseconds: 100)) { [self] in load() }
    }

    /// Lets those who waited for the shard try, and nobody wait any more.
    private func submitEarlyRequests() {
        let requests = early ?? []
        early = nil
        for request in requests { request() }
    }

    private func loaded(_ result: Result<LoadedShard<Shard>, LogReadError>) {
        guard case .loading = absence else { return }
        switch result {
        case .success(let loaded):
            do throws(LogError) {
                // What was read last may not be committed yet, and may be lost with this leader: no
                // answer and no marker goes out before.
                let end = try partition.log.logEndOffset
                answers.appended(upTo: end, mustFlush: false)
                orders.appended(upTo: end, mustFlush: false)
            } catch {
                return loadLater(after: .log(error))
            }
            shard = loaded.take()
            // It may have changed meanwhile.
            shard?.cluster = cluster
            // Made once: each append wakes the watcher.
            let job: StepQueue.Job = { [self] in sendCommitted() }
            let watcher = Watcher { [steps] in steps.run(job) }
            self.watcher = watcher
            partition.park(watcher)
            carryOut(loaded.effects)
            submitEarlyRequests()
        case .failure(let error): loadLater(after: error)
        }
    }

    /// Damage may be mended by then, or descriptors free.
    private func loadLater(after error: LogReadError) {
        world.log(.error, "\(Shard.subject) of \(partition.id) cannot be loaded: \(error)")
        giveUp(.unread("\(partition.id) cannot be read: \(error)"))
        steps.schedule(at: steps.now.adding(milliseconds: readPause)) { [self] in
            guard case .unread = absence else { return }
            absence = .loading
            load()
        }
        readPause = min(2 * readPause, readPauses.upperBound)
    }

    /// Nothing is coordinated here any more: everyone who waits is refused, and whoever comes.
    private func giveUp(_ absence: Absence) {
        shard = nil
        lossCount.add(1, ordering: .relaxed)
        self.absence = absence
        submitEarlyRequests()
        answers = CommittedOutputs()
        orders = CommittedOutputs()
        for alarm in timers.values { steps.cancel(alarm) }
        timers = [:]
        if let watcher = watcher.take() { partition.unpark(watcher) }
        let refused = waiting.sorted { $0.key.rawValue < $1.key.rawValue }
        waiting = [:]
        for (_, answer) in refused { answer(.failure(absence.refusal(Shard.subject))) }
    }

    /// What the shard has replayed is not on disk and may never be: nothing may rest on it.
    private func lost(_ refusal: Refusal) {
        if shard == nil { return }
        world.log(.error, "\(Shard.subject) of \(partition.id) are unloaded: \(refusal.message)")
        giveUp(.unsaved(refusal.message))
        saveLater()
    }

    private func saveLater() {
        let time = steps.now.adding(milliseconds: saveMilliseconds)
        steps.schedule(at: time) { [self] in
            guard case .unsaved = absence else { return }
            let accepted = world.background.submit(to: .loading) { [self] in
                let result = Result { () throws(LogError) in try partition.log.flush() }
                steps.run { [self] in saved(result) }
            }
            if !accepted { saveLater() }
        }
    }

    private func saved(_ result: Result<Void, LogError>) {
        guard case .unsaved(let reason) = absence else { return }
        switch result {
        case .success:
            absence = .loading
            load()
        case .failure(.io), .failure(.syncRefused): saveLater()
        case .failure: absence = .gone(reason)
        }
    }
}

// MARK: In a job: steps and their effects

extension ShardDriver where Shard: ~Copyable {
    private func accept(
        _ version: Int16, _ client: ShardClient, _ body: @escaping Step,
        _ answer: @escaping @Sendable (Result<Shard.Answer, Refusal>) -> Void
    ) {
        if shard == nil, let count = early?.count, count < waitingLimit {
            early?.append { [self] in accept(version, client, body, answer) }
            return
        }
        if shard == nil { return answer(.failure(absence.refusal(Shard.subject))) }
        if waiting.count >= waitingLimit {
            let text = "\(waiting.count) requests wait for \(Shard.subject) of \(partition.id)"
            return answer(.failure(Refusal(.coordinatorNotAvailable, text)))
        }
        lastTicket += 1
        let ticket = ShardTicket(lastTicket)
        waiting[ticket] = answer
        let call = ShardCall(ticket: ticket, version: version, client: client, now: now)
        step { body(&$0, call) }
    }

    /// Takes a step of the shard in its place, where there is one. The shard is never taken out for
    /// it: a step may lead to another before it returns.
    private func step(_ body: (inout Shard) -> [Shard.Effect]) {
        if let effects = shard?.perform(body) { carryOut(effects) }
    }

    private func carryOut(_ effects: [Shard.Effect]) {
        if effects.isEmpty { return }
        for effect in effects {
            switch effect {
            case .append(let records): append(records)
            case .answer(let ticket, let answer):
                lastAnswer += 1
                answers.add(Answered(number: lastAnswer, ticket: ticket, answer: answer))
            case .order(let order): orders.add(order)
            case .setTimer(let timer, let time): set(timer, at: time)
            case .cancelTimer(let timer):
                if let alarm = timers.removeValue(forKey: timer) { steps.cancel(alarm) }
            case .note(let level, let line): world.log(level, line)
            }
        }
        sendCommitted()
    }

    private func set(_ timer: Shard.Timer, at time: MonotonicTime) {
        if let alarm = timers.removeValue(forKey: timer) { steps.cancel(alarm) }
        timers[timer] = steps.schedule(at: time) { [self] in
            timers[timer] = nil
            step { $0.fired(timer, at: now) }
        }
    }

    private func append(_ records: Shard.Append) {
        do throws(Refusal) {
            let result = try append(
                try encode(records), records.transaction.map { .within($0) } ?? .plain)
            step { $0.appended(records, at: result.firstOffset, now: now) }
        } catch {
            world.log(
                .warn,
                "records of \(Shard.subject) for \(partition.id) refused: \(error.message)")
            step { $0.refused(records, with: error.codeOfCoordinator, now: now) }
        }
    }

    /// Appends in the shard's own leader epoch: the log may be led here in a later one already, and
    /// what others wrote between them is not known to this shard.
    private func append(
        _ batch: Bytes, _ transaction: AppendTerms.Transaction
    ) throws(Refusal) -> AppendResult {
        let result = try partition.append(
            batch, acks: -1, now: world.clock.wall(),
            on: AppendTerms(epoch: epoch, transaction: transaction))
        let end = result.lastOffset.advanced(by: 1)
        answers.appended(upTo: end, mustFlush: result.isFlushDue)
        orders.appended(upTo: end, mustFlush: result.isFlushDue)
        if result.isFlushDue { waitForDisk(result, end: end) }
        return result
    }

    private func encode(_ append: Shard.Append) throws(Refusal) -> Bytes {
        let now = world.clock.wall()
        var builder = RecordBatchBuilder(
            compression: compression,
            producer: append.transaction.map {
                .init(id: $0.writer.id, epoch: $0.writer.epoch, baseSequence: -1)
            } ?? .none,
            isTransactional: append.transaction != nil)
        for record in append.encodedRecords {
            builder.append(timestamp: now, key: record.key, value: record.value)
        }
        do throws(CompressionError) {
            return try builder.build()
        } catch {
            throw Refusal(.unknownServerError, "\(error)")
        }
    }

    private func waitForDisk(_ result: AppendResult, end: Offset) {
        partition.whenOnDisk(result) { [self] refusal in
            steps.run { [self] in
                if let refusal { return lost(refusal) }
                answers.note(onDisk: end)
                orders.note(onDisk: end)
                deliver()
            }
        }
    }

    private func sendCommitted() {
        if answers.isEmpty && orders.isEmpty { return }
        // Once another broker leads, other records may be committed at the same offsets.
        if let committed = partition.highWatermark(leadingIn: epoch) {
            answers.note(committed: committed)
            orders.note(committed: committed)
            deliver()
        }
        if answers.isEmpty || commitTimer != nil { return }
        let (time, last) = (steps.now.adding(milliseconds: commitMilliseconds), lastAnswer)
        commitTimer = steps.schedule(at: time) { [self] in
            commitTimer = nil
            let refusal = Refusal(
                .coordinatorNotAvailable, "too few replicas have the records of \(Shard.subject)")
            while let one = answers.giveUpNext(if: { $0.number <= last }) {
                waiting.removeValue(forKey: one.ticket)?(.failure(refusal))
            }
            sendCommitted()
        }
    }

    private func deliver() {
        while let one = answers.next() {
            waiting.removeValue(forKey: one.ticket)?(.success(one.answer))
        }
        // Each in a job of its own: thousands may be due at once.
        while let order = orders.next() {
            steps.run { [self, life] in if life == self.life { handleOrder(order, self) } }
        }
    }
}

extension Refusal {
    /// The error that a client of a coordinator gets where the log refused.
    fileprivate var codeOfCoordinator: ErrorCode {
        switch code {
        case .unknownTopicOrPartition, .notEnoughReplicas, .notEnoughReplicasAfterAppend,
            .requestTimedOut:
            .coordinatorNotAvailable
        case .notLeaderOrFollower, .kafkaStorageError: .notCoordinator
        case .invalidProducerEpoch, .invalidTxnState: code
        default: .unknownServerError
        }
    }
}

internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// Requests that may wait for an answer; one more is refused.
private let waitingLimit = 100_000

/// How long requests wait for the shard to load. Most have loaded by then, and a client that is
/// refused comes again in seconds only: librdkafka in three.
private let patienceMilliseconds: Int64 = 1000

/// Delay before flushing again after the disk was full.
private let saveMilliseconds: Int64 = 1000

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

/// Runs a coordinator's shard of one partition of its topic. It is used only by jobs of its `StepQueue`,
/// so its steps come one after another. Others reach it through a `ShardHandle`.
///
/// States: *loading* (a background thread reads the partition; requests wait a moment for it, then
/// they are refused with COORDINATOR_LOAD_IN_PROGRESS), *active*, *unsaved* (what the shard appended
/// did not get to the disk; a background thread tries again until it is there, and then the shard is
/// reloaded), *unread* (loading has failed, and starts over after a pause), and *gone* (the partition went elsewhere,
/// or its directory is offline). The last three refuse requests with NOT_COORDINATOR. Inputs: requests, transaction
/// markers, `metadataChanged` and `resign`; the partition's high watermark; timers.
/// Effects are those of the shard: records are appended at once, answers and orders leave when what
/// was appended before them is committed.
final class ShardDriver<Shard: CoordinatorShard & ~Copyable> {
    typealias Step = @Sendable (inout Shard, ShardCall) -> [Shard.Effect]
    /// Whether a step would take too long for an event loop.
    typealias Estimate = @Sendable (borrowing Shard) -> Bool

    private struct Answered: Sendable {
        /// In the order of the answers: a request may be much older.
        let number: UInt64
        let ticket: ShardTicket
        let answer: Shard.Answer
    }

    private let partition: Partition
    /// The one in which the shard is led here.
    private let generation: ReplicaGeneration
    private let steps: StepQueue
    private let loader: ShardLoader<Shard>
    private let topic: CoordinatorTopic
    private let handleOrder: ShardLease<Shard>.OrderHandler
    private var world: World { loader.world }

    /// Ends, and is replaced, each time that the shard is given up.
    private var scope: Scope
    /// These two are nil unless active; `absence` says why.
    private var shard: Shard?
    private var lease: ShardLease<Shard>?
    private var absence = Absence.loading
    private var loadBackoff = Backoff(1000...60_000)
    /// Of the high watermark, while the shard is active.
    private var watcher: Watcher?
    private var cluster: MetadataImage
    /// Requests that came before the shard was loaded; nil when none may wait any more.
    private var early: [(submit: () -> Void, estimate: Estimate?)]? = []
    private var waiting: [ShardTicket: @Sendable (Result<Shard.Answer, Refusal>) -> Void] = [:]
    private var lastTicket: UInt64 = 0
    private var lastAnswer: UInt64 = 0
    private var answers = CommittedOutputs<Answered>()
    private var orders = CommittedOutputs<Shard.Order>()
    /// Set while answers wait for their commit.
    private var commitTimer: Alarm
    private var timers: [Shard.Timer: Alarm] = [:]
    private var lastStep = MonotonicTime(nanoseconds: .min)
    /// Of the last step. Its stamp is the timestamp of the records that the step appends.
    private var lastTime = ClusterTime.unconfirmed(.none)

    init(
        of partition: Partition, in generation: ReplicaGeneration, _ loader: ShardLoader<Shard>,
        steps: StepQueue, topic: CoordinatorTopic, cluster: MetadataImage,
        handleOrder: @escaping ShardLease<Shard>.OrderHandler
    ) {
        self.loader = loader
        self.partition = partition
        self.generation = generation
        self.steps = steps
        self.cluster = cluster
        self.topic = topic
        self.handleOrder = handleOrder
        scope = Scope(on: steps)
        commitTimer = Alarm(in: scope)
    }
}

// MARK: Inputs, which `ShardHandle` and `ShardLease` describe

extension ShardDriver where Shard: ~Copyable {
    var overview: Shard.Overview? { shard?.overview }

    func isLong(by estimate: Estimate) -> Bool {
        var isLong = false
        step {
            isLong = estimate($0)
            return []
        }
        return isLong
    }

    func start() {
        // The broker's stop may have overtaken this.
        guard case .loading = absence else { return }
        scope.schedule(after: patienceMilliseconds) { [self] in submitEarlyRequests() }
        load()
    }

    func perform(_ body: (inout Shard, ShardTime) -> [Shard.Effect]) {
        let now = now
        step { body(&$0, now) }
    }

    func appendMarker(
        _ batch: Bytes, _ marker: AppendedMarker, _ done: @escaping @Sendable (Refusal?) -> Void
    ) {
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

    func metadataChanged(_ image: MetadataImage) {
        cluster = image
        shard?.cluster = image
    }

    /// Deletes the records before `offset`, once the committed records that supersede them are on
    /// disk. A failure is only logged, because the shard asks again.
    func prune(before offset: Offset) {
        _ = scope.submit(to: .loading, of: world.background) { [partition] in
            Result { () throws(LogError) in try partition.flush() }
        } then: { [self] flushed in
            guard partition.highWatermark(leadingIn: generation) != nil else { return }
            do {
                try flushed.get()
                _ = try partition.deleteRecords(before: offset)
                partition.wakeAll()
            } catch {
                world.log(.warn, "cannot delete old records of \(partition.id): \(error)")
            }
        }
    }

    func resign() { giveUp(.gone("this broker no longer leads \(partition.id)")) }
}

// MARK: Loading and unloading

extension ShardDriver where Shard: ~Copyable {
    private var now: ShardTime {
        // Not the loop's time: a turn that stalls may have begun before the request was sent.
        lastStep = max(lastStep, world.clock.monotonic())
        lastTime = loader.clocks.time(own: world.clock.wall(), at: lastStep)
        return ShardTime(monotonic: lastStep, cluster: lastTime)
    }

    private func load() {
        absence = .loading
        // There is no log while a truncation of the last leader epoch is still under way.
        if let log = partition.log(leadingIn: generation) {
            let isAccepted = scope.submit(to: .loading, of: world.background) { [loader, cluster] in
                let truncations = try? log.truncationCount
                let result = Result { () throws(LogReadError) in try loader.load(log, in: cluster) }
                return (result, truncations)
            } then: { [self] (result, truncations) in
                loaded(result, from: log, after: truncations)
            }
            if isAccepted { return }
        }
        scope.schedule(after: 100) { [self] in load() }
    }

    /// Lets those who waited for the shard try, and nobody wait any more.
    private func submitEarlyRequests() {
        let requests = early ?? []
        early = nil
        for request in requests { request.submit() }
    }

    /// - Parameter truncations: the log's count when the load began.
    private func loaded(
        _ result: Result<LoadedShard<Shard>, LogReadError>, from log: Log, after truncations: Int?
    ) {
        switch result {
        // The load may have skipped a gap that has been filled since.
        case .success where partition.hasGaps || (try? log.truncationCount) != truncations:
            let reason = "records are missing that another replica may have"
            loadLater(after: .log(.corrupt(file: "\(partition.id)", position: 0, reason: reason)))
        case .success(let loaded):
            do throws(LogError) {
                // What was read last may not be committed yet, and may be lost with this leader: no
                // answer and no marker goes out before.
                let end = try log.logEndOffset
                answers.appended(upTo: end, mustFlush: false)
                orders.appended(upTo: end, mustFlush: false)
            } catch {
                return loadLater(after: .log(error))
            }
            shard = loaded.take()
            lastTime = loader.clocks.time(by: world.clock)
            // It may have changed meanwhile.
            shard?.cluster = cluster
            let driver = LoopBound(self, alreadyOn: steps)
            lease = ShardLease(
                driver, on: steps, in: scope, epoch: generation.leaderEpoch,
                handleOrder: handleOrder)
            // Created once, because each append wakes the watcher.
            let job: StepQueue.Job = { driver.hotValue.sendCommitted() }
            let watcher = Watcher { [steps] in steps.run(job) }
            self.watcher = watcher
            partition.park(watcher)
            carryOut(loaded.effects)
            if early?.contains(where: { $0.estimate.map { isLong(by: $0) } == true }) == true {
                steps.continueInBackground { driver.value.submitEarlyRequests() }
            } else {
                submitEarlyRequests()
            }
        case .failure(let error): loadLater(after: error)
        }
    }

    /// By then damage may be repaired, or descriptors free.
    private func loadLater(after error: LogReadError) {
        world.log(.error, "\(Shard.subject) of \(partition.id) cannot be loaded: \(error)")
        giveUp(.unread("\(partition.id) cannot be read: \(error)"))
        #if APUS_SABOTAGE
        if isSabotaged("unreadCoordinator") { return }
        #endif
        scope.schedule(after: loadBackoff.next()) { [self] in load() }
    }

    /// Nothing is coordinated here any more: everyone who waits is refused, and whoever comes.
    private func giveUp(_ absence: Absence) {
        shard = nil
        lease = nil
        exchange(&scope, with: Scope(on: steps)).end()
        (commitTimer, timers) = (Alarm(in: scope), [:])
        self.absence = absence
        submitEarlyRequests()
        answers = CommittedOutputs()
        orders = CommittedOutputs()
        if let watcher = watcher.take() { partition.unpark(watcher) }
        let refused = waiting.sorted { $0.key.rawValue < $1.key.rawValue }
        waiting = [:]
        for (_, answer) in refused { answer(.failure(absence.refusal(Shard.subject))) }
    }

    /// What the shard has replayed is not on disk and may never be: nothing may rest on it.
    private func lost(_ refusal: Refusal) {
        world.log(.error, "\(Shard.subject) of \(partition.id) are unloaded: \(refusal.message)")
        giveUp(.unsaved(refusal.message))
        saveLater()
    }

    private func saveLater() {
        scope.schedule(after: saveMilliseconds) { [self] in
            let isAccepted = scope.submit(to: .loading, of: world.background) { [partition] in
                Result { () throws(LogError) in try partition.flush() }
            } then: { [self] in
                saved($0)
            }
            if !isAccepted { saveLater() }
        }
    }

    private func saved(_ result: Result<Void, LogError>) {
        switch result {
        case .success: load()
        case .failure(.io), .failure(.syncRefused): saveLater()
        case .failure: if case .unsaved(let reason) = absence { absence = .gone(reason) }
        }
    }
}

// MARK: Steps and their effects

extension ShardDriver where Shard: ~Copyable {
    func accept(
        _ version: Int16, _ client: ShardClient, _ body: @escaping Step, _ estimate: Estimate?,
        _ answer: @escaping @Sendable (Result<Shard.Answer, Refusal>) -> Void
    ) {
        if shard == nil, let count = early?.count, count < waitingLimit {
            early?.append(({ [self] in accept(version, client, body, nil, answer) }, estimate))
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
            case .cancelTimer(let timer): timers.removeValue(forKey: timer)?.cancel()
            case .note(let level, let line): world.log(level, line)
            }
        }
        sendCommitted()
    }

    private func set(_ timer: Shard.Timer, at time: MonotonicTime) {
        if timers[timer] == nil { timers[timer] = Alarm(in: scope) }
        timers[timer]?.set(at: time) { [self] in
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

    /// Appends in the shard's own generation: the log may be led here in a later one already, and
    /// what others wrote between them is not known to this shard.
    private func append(
        _ batch: Bytes, _ transaction: AppendTerms.Transaction
    ) throws(Refusal) -> AppendResult {
        let result = try partition.append(
            batch, acks: -1, now: world.clock.wall(),
            on: AppendTerms(generation: generation, transaction: transaction))
        let end = result.lastOffset.advanced(by: 1)
        answers.appended(upTo: end, mustFlush: result.isFlushDue)
        orders.appended(upTo: end, mustFlush: result.isFlushDue)
        if result.isFlushDue { waitForDisk(result, end: end) }
        return result
    }

    private func encode(_ append: Shard.Append) throws(Refusal) -> Bytes {
        var builder = RecordBatchBuilder(
            compression: topic.compression,
            producer: append.transaction.map {
                .init(id: $0.writer.id, epoch: $0.writer.epoch, baseSequence: -1)
            } ?? .none,
            isTransactional: append.transaction != nil)
        for record in append.encodedRecords {
            builder.append(timestamp: lastTime.stamp, key: record.key, value: record.value)
        }
        do throws(CompressionError) {
            return try builder.build()
        } catch {
            throw Refusal(.unknownServerError, "\(error)")
        }
    }

    private func waitForDisk(_ result: AppendResult, end: Offset) {
        partition.whenOnDisk(result) { [lease] refusal in
            lease?.run { $0.flushed(upTo: end, refusal) }
        }
    }

    private func flushed(upTo end: Offset, _ refusal: Refusal?) {
        if let refusal { return lost(refusal) }
        answers.note(onDisk: end)
        orders.note(onDisk: end)
        deliver()
    }

    private func sendCommitted() {
        if answers.isEmpty && orders.isEmpty { return }
        // Once another broker leads, other records may be committed at the same offsets.
        if let committed = partition.highWatermark(leadingIn: generation) {
            answers.note(committed: committed)
            orders.note(committed: committed)
            deliver()
        }
        if answers.isEmpty || commitTimer.isSet { return }
        commitTimer.set(after: topic.commitMilliseconds) { [self, last = lastAnswer] in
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
        while let order = orders.next() { lease?.handle(order) }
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

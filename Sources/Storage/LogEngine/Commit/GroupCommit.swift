internal import ApusPrimitives
internal import Synchronization

/// Shares the syncs of one log directory among all who wait for them.
///
/// Writers that arrive during a sync share the next one. A round covers every log that has a waiter:
/// 1. It collects each log's unsynced files, under that log's lock.
/// 2. With no lock held, it writes the leader epochs and syncs: the `Journal` for logs that have only
///    grown a little, and the others file by file.
/// 3. It raises the recovery points, and resolves the waiters.
///
/// A waiter succeeds only once its log's recovery point has reached its target. A failed sync is never
/// retried: the directory goes offline, and all waiters get `offline`. An error in one log, such as a
/// full disk, fails only that log's waiters.
///
/// A waiting thread runs the round itself unless another one is running it (`CommitRounds`). So a
/// program with one thread never sleeps here. A completion must not wait for a sync.
///
/// An event loop's requests of one turn share a round, and one job brings the loop all its results of a round. On a slow
/// disk, a background round first waits briefly for the writers of the last one (`CommitPace`).
///
/// A sync of the whole file system waits for the dirty pages of other programs. So a round uses it only while the
/// directory is opened or closed, when nobody waits for an acknowledgement.
///
/// The metadata log has its own rounds, which use no journal. A quorum that waits for other logs may lose its leader.
final class GroupCommit: Sendable {
    /// nil for the metadata log's rounds.
    let journal: Journal?
    private let world: World
    private let syncs: SharedSyncs
    private let fileByFile: SharedSyncs
    private let isServing = Atomic(false)
    private let pool: FilePool
    /// A broker's rounds leave new leader epochs to housekeeping, also those of one log.
    private let alwaysDefersEpochs: Bool
    private let rounds = Guarded(CommitRounds(), rank: .branch)
    /// Takes every request for the metadata log, because a log must not be in two rounds at once.
    /// nil in that instance itself.
    private let metadata: GroupCommit?

    convenience init(_ context: DirectoryContext, journalBytes: Int) {
        let fileByFile = SharedSyncs(world: context.world, volume: nil)
        self.init(
            context, context.syncs, Journal(context, limit: journalBytes),
            metadata: GroupCommit(context, fileByFile, nil, metadata: nil))
    }

    private init(
        _ context: DirectoryContext, _ syncs: SharedSyncs, _ journal: Journal?,
        metadata: GroupCommit?
    ) {
        self.journal = journal
        self.metadata = metadata
        self.syncs = syncs
        fileByFile = SharedSyncs(world: context.world, volume: nil)
        world = context.world
        pool = context.pool
        alwaysDefersEpochs = journal != nil && context.repairsLogs
    }

    /// A flush of more logs takes several rounds, so that acknowledgements get their turns.
    private static let logsInFlush = 32

    /// Says whether acknowledgements may wait for the rounds from now on.
    func setServing(_ isServing: Bool) { self.isServing.store(isServing, ordering: .relaxed) }

    /// A log and the offset below which it has to be on disk.
    typealias Request = (log: any Flushable, target: Offset)

    /// Returns when each log is on disk or has failed, with nil or an error for each request.
    func commit(_ requests: [Request], _ depth: CommitDepth) -> [LogError?] {
        guard let metadata, requests.contains(where: Self.isForMetadata) else {
            return wait(for: requests, depth)
        }
        var own = metadata.wait(for: requests.filter(Self.isForMetadata), depth)[...]
        var shared = wait(for: requests.filter { !Self.isForMetadata($0) }, depth)[...]
        return requests.map { Self.isForMetadata($0) ? own.removeFirst() : shared.removeFirst() }
    }

    private static func isForMetadata(_ request: Request) -> Bool {
        request.log.topicPartition.topic == PartitionDirectoryName.metadataTopic
    }

    private func wait(for requests: [Request], _ depth: CommitDepth) -> [LogError?] {
        if requests.isEmpty { return [] }
        if depth == .everything, requests.count > Self.logsInFlush,
            isServing.load(ordering: .relaxed)
        {
            return stride(from: 0, to: requests.count, by: Self.logsInFlush).flatMap {
                wait(for: Array(requests[$0...].prefix(Self.logsInFlush)), depth)
            }
        }
        let ticket = CommitTicket(requests: requests.count)
        let waiters = requests.enumerated().map { number, request in
            CommitWaiter(
                log: request.log, target: request.target, depth: depth,
                owner: .thread(ticket, request: number))
        }
        if let first = rounds.withLock({ $0.join(blocking: waiters) }) {
            lead(first, ticket)
        } else if ticket.sleep() {
            lead(rounds.withLock { $0.take() }, ticket)
        }
        return ticket.errors
    }

    /// Calls `body` once, on `loop` or else on a background thread, when the log is on disk or has failed.
    /// If the background queue is full, `body` gets `syncRefused`, possibly at once.
    func commit(
        _ request: Request, _ depth: CommitDepth, on loop: (any JobLoop)?,
        then body: @escaping @Sendable (LogError?) -> Void
    ) {
        if let metadata, Self.isForMetadata(request) {
            return metadata.commit(request, depth, on: loop, then: body)
        }
        let waiter = CommitWaiter(
            log: request.log, target: request.target, depth: depth,
            owner: .completion(body, on: loop))
        switch rounds.withLock({ $0.join(waiter, on: loop.map { ObjectIdentifier($0) }) }) {
        case .wait: break
        case .schedule: scheduleOrRefuse()
        case .deferSchedule:
            loop?.execute { [self] in
                if rounds.withLock({ $0.endDeferral() }) { scheduleOrRefuse() }
            }
        }
    }

    private func scheduleOrRefuse() {
        if schedule() { return }
        var results = CommitResults()
        for waiter in rounds.withLock({ $0.abandon() }) {
            results.resolve(waiter, .syncRefused(waiter.log.topicPartition))
        }
        results.deliver()
    }

    private func schedule() -> Bool {
        world.background.submit(to: .durability) { [self] in
            if let first = rounds.withLock({ $0.begin() }) { lead(first, nil) }
        }
    }

    /// Runs rounds until another thread leads, or there are no waiters.
    private func lead(_ first: [CommitWaiter], _ leader: CommitTicket?) {
        var round = first
        while true {
            if leader == nil { gather(into: &round) }
            let unresolved = execute(round)
            switch rounds.withLock({ $0.end(unresolved: unresolved, leader: leader) }) {
            case .stop: return
            case .lead(let waiters): round = waiters
            case .appoint(let ticket): return ticket.appoint()
            case .schedule:
                if schedule() { return }
                // The background queue is full, so this thread goes on.
                guard let waiters = rounds.withLock({ $0.begin() }) else { return }
                round = waiters
            }
        }
    }

    private func gather(into round: inout [CommitWaiter]) {
        let (count, now) = (round.count, world.clock.monotonic())
        guard let wait = rounds.withLock({ $0.pace.wait(with: count, at: now) }) else { return }
        for _ in 0..<CommitPace.steps where round.count < wait.waiters {
            world.clock.linger(nanoseconds: wait.step)
            round += rounds.withLock { $0.take() }
        }
    }

    /// Returns the waiters that need another round.
    private func execute(_ waiters: [CommitWaiter]) -> [CommitWaiter] {
        let syncs = isServing.load(ordering: .relaxed) ? fileByFile : syncs
        var round = CommitRound(waiters)
        round.plan(descriptors: pool.limit / 2, alwaysDefersEpochs: alwaysDefersEpochs)
        round.writeEpochs(syncs)
        if let journal {
            let start = world.clock.monotonic()
            round.writeTails(to: journal)
            // Only the journal's sync takes the same time however many share it.
            let (end, count) = (world.clock.monotonic(), waiters.count)
            rounds.withLock {
                $0.pace.noteRound(from: start, to: end, waiters: count + $0.waitingCount)
            }
        }
        if round.syncCount > 0 {
            round.synchronize(syncs, isWhole: syncs.hasVolume && pool.takeLostTrack())
        }
        return round.conclude()
    }
}

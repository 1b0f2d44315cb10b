internal import ApusPrimitives

/// The syncs of one log directory, each shared by all who wait for one.
///
/// Writers that arrive while a sync runs share the next. One round covers every log that somebody
/// waits for. It gathers what is not on disk, log by log and under each log's lock. With no such
/// lock held it writes leader epochs and syncs, file by file or as one file system, whatever costs
/// less. Then it takes note of that in each log and tells those who waited. `CommitRounds` has the
/// states and who leads when.
///
/// A waiter hears success only when its log's recovery point has reached its target. When a sync
/// fails the directory goes offline, and every waiter, of this round and of later ones, hears
/// `offline`: nothing is synced again as if it could still succeed. What keeps a single log from
/// being gathered (a full disk, the log's end) is told to that log's waiters alone.
///
/// A thread that waits carries out the round itself unless another is at it, so where there is one
/// thread only, none ever sleeps. A completion must not wait in turn.
///
/// The metadata log has rounds of its own, which sync file by file. A sync of the whole file system
/// waits for everybody's dirty pages, and a quorum that waits that long loses its leader.
final class GroupCommit: Sendable {
    private let world: World
    private let syncs: SharedSyncs
    private let pool: FilePool
    private let rounds = Guarded(CommitRounds(), rank: .branch)
    /// Takes every request for the metadata log, because a log must not be in two rounds at once.
    /// nil in that instance itself.
    private let metadata: GroupCommit?

    convenience init(_ context: DirectoryContext) {
        let fileByFile = SharedSyncs(world: context.world, volume: nil)
        self.init(context, context.syncs, metadata: GroupCommit(context, fileByFile, metadata: nil))
    }

    private init(_ context: DirectoryContext, _ syncs: SharedSyncs, metadata: GroupCommit?) {
        self.metadata = metadata
        self.syncs = syncs
        world = context.world
        pool = context.pool
    }

    /// A log and the offset below which it has to be on disk.
    typealias Request = (log: any Flushable, target: Offset)

    /// Returns when all logs are on disk, or will not be: an error for each that is not.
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
        let ticket = CommitTicket(requests: requests.count)
        let waiters = requests.enumerated().map { number, request in
            CommitWaiter(
                log: request.log, target: request.target, depth: depth,
                owner: .thread(ticket, request: number))
        }
        switch rounds.withLock({ $0.join(waiters, canLead: true) }) {
        case .lead(let first): lead(first, ticket)
        case .wait, .schedule:
            if ticket.sleep() { lead(rounds.withLock { $0.take() }, ticket) }
        }
        return ticket.errors
    }

    /// Calls `body` once, when the log is on disk below the target or will not be: from a
    /// background thread, or from this one where the background takes no more work (`syncRefused`).
    func commit(
        _ request: Request, _ depth: CommitDepth, then body: @escaping @Sendable (LogError?) -> Void
    ) {
        if let metadata, Self.isForMetadata(request) {
            return metadata.commit(request, depth, then: body)
        }
        let waiter = CommitWaiter(
            log: request.log, target: request.target, depth: depth, owner: .completion(body))
        guard case .schedule = rounds.withLock({ $0.join([waiter], canLead: false) }) else {
            return
        }
        if schedule() { return }
        for waiter in rounds.withLock({ $0.abandon() }) {
            waiter.resolve(.syncRefused(waiter.log.topicPartition))
        }
    }

    private func schedule() -> Bool {
        world.background.submit(to: .durability) { [self] in
            if let first = rounds.withLock({ $0.begin() }) { lead(first, nil) }
        }
    }

    /// Carries out rounds until somebody else leads, or nobody waits.
    private func lead(_ first: [CommitWaiter], _ leader: CommitTicket?) {
        var round = first
        while true {
            let unresolved = carryOut(round)
            switch rounds.withLock({ $0.end(unresolved: unresolved, leader: leader) }) {
            case .stop: return
            case .lead(let waiters): round = waiters
            case .appoint(let ticket): return ticket.appoint()
            case .schedule:
                if schedule() { return }
                // Nobody else can be had, so this thread goes on.
                guard let waiters = rounds.withLock({ $0.begin() }) else { return }
                round = waiters
            }
        }
    }

    /// A file that had been written has lost its descriptor: only a sync of the whole file system
    /// is sure to hear of a failure to write it back. Without such a sync, the kernel's memory of
    /// it, as long as it lasts, has to do.
    private func mustSyncAll() -> Bool { pool.takeLostTrack() }

    /// Returns the waiters that need another round.
    private func carryOut(_ waiters: [CommitWaiter]) -> [CommitWaiter] {
        var round = CommitRound(waiters)
        round.plan(descriptors: pool.limit / 2)
        round.writeEpochs(syncs)
        if round.syncCount > 0 {
            round.synchronize(syncs, isWhole: syncs.hasVolume && mustSyncAll())
        }
        return round.conclude()
    }
}

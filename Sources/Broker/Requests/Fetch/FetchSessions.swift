internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// What a fetch request reads, after its session has been taken into account.
struct FetchPlan: Sendable {
    /// 0 when there is no session.
    var session: Int32
    /// True: only partitions with news go into the answer.
    var isIncremental: Bool
    /// Without the quiet partitions of the session.
    var targets: [FetchTarget]
    /// What the session's next request has to carry. It tells this request from newer ones.
    var nextEpoch: Int32 = 0
    /// The session has partitions beside `targets`.
    var hasQuiet = false
    /// Of the session, the quiet ones included.
    var partitionCount = 0
    /// Has the session; nil if there is none.
    var table: GuardedSessions?
    /// The client knows of no session, and the response has the quiet partitions too.
    var implicit: ImplicitSession?
}

/// The sessions of a broker's consumers: those that they have asked for, and the `ImplicitSession`s of the others. Followers
/// have their own (`FollowerSession`).
///
/// Each event loop has a table for the sessions that begin on it, and a session's id says which. So loops share a lock only if a
/// client goes on over another connection. Callable from any thread.
final class FetchSessions: Sendable {
    private final class OfLoop: Sendable {
        let table: GuardedSessions
        /// By connection.
        let implicit = Guarded<[UInt64: ImplicitSession]>([:])

        init(_ table: GuardedSessions) { self.table = table }
    }

    private let loops: [OfLoop]
    private let totals = SessionTotals()
    /// Called where records may be damaged.
    let suspect: @Sendable (Partition, Offset) -> Void

    init(limit: Int, loops: Int = 1, suspect: @escaping @Sendable (Partition, Offset) -> Void) {
        self.loops = (0..<loops).map { [totals] _ in
            OfLoop(
                GuardedSessions(FetchSessionTable(limit: limit), among: totals, takesSlots: true))
        }
        self.suspect = suspect
    }

    /// - Parameter loop: the number of the loop that serves the request.
    func begin(_ request: FetchRequest, onLoop loop: Int = 0, world: World) throws(Refusal)
        -> FetchPlan
    {
        let (id, epoch) = (request.sessionId, request.sessionEpoch)
        let changed = FetchTarget.distinct(request.named)
        let namedLoop = Int(id.magnitude) % loops.count
        if epoch == -1 || epoch == 0, id != 0 { loops[namedLoop].table.close(id) }
        if epoch == -1 { return FetchPlan(session: 0, isIncremental: false, targets: changed) }
        let table = loops[epoch == 0 ? loop : namedLoop].table
        let random = Int(world.random.next() >> 34) + loops.count
        let (newID, now) = (Int32(random - random % loops.count + loop), world.clock.monotonic())
        func begin() throws(Refusal) -> FetchPlan {
            try table.begin(
                session: id, epoch: epoch, changed: changed, forgotten: request.forgotten,
                newID: newID, now: now)
        }
        let plan = try begin()
        guard plan.session == 0, !changed.isEmpty else { return plan }
        // Sessions that their clients have left may lie in the tables of other loops.
        return loops.contains { $0.table !== table && $0.table.evictIdle(now: now) }
            ? try begin() : plan
    }

    /// The plan of a consumer's request that suits an implicit session; nil if it has to do without one.
    func beginImplicit(
        _ request: FetchRequest, of connection: any Connection, onLoop loop: Int
    ) -> FetchPlan? {
        guard connection.loop.isCurrent, !connection.isClosed
        else { return nil }
        let id = connection.id
        var session = loops[loop].implicit.withLock { $0[id] }
        if session == nil, !(connection is any InProcessConnection) {
            let new = ImplicitSession(among: totals)
            loops[loop].implicit.withLock { $0[id] = new }
            session = new
        }
        return session?.begin(request, at: connection.loop.now)
    }

    func connectionClosed(_ connection: any Connection, onLoop loop: Int) {
        let id = connection.id
        loops[loop].implicit.withLock { $0.removeValue(forKey: id) }?.end()
    }

    /// Has the session remember what the response says, and sends it.
    func answer(
        _ call: Call<FetchResponse>, _ reading: FetchReading, _ outcome: inout FetchOutcome
    ) {
        outcome.noteSent(
            to: call.connection.id, isIncremental: reading.plan.isIncremental, suspect: suspect)
        reading.plan.table?.remember(outcome, of: reading, on: call.connection.loop)
        let answer =
            reading.plan.implicit?.prepare(outcome, for: call)
            ?? call.prepare(outcome, session: reading.plan.session)
        call.answer(answer, knowing: reading.view)
    }
}

internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// A fetch session that the broker keeps for the connection of a consumer that has none, as librdkafka's.
///
/// Such a client names all its partitions in each request, and expects all in each response. `NamedPartitions` turns the request
/// into an incremental one, and fills the response up again. So quiet partitions are not read, as in any session.
///
/// States: *closed*; *idle*; *busy*, from a request to its response. A request that finds it busy does without it, and so does one
/// that it cannot remember. Its partitions count towards the bound on all sessions, of which it leaves half to the others.
///
/// Callable from any thread.
final class ImplicitSession: Sendable {
    private struct State {
        var partitions = NamedPartitions()
        /// Of the table's next request; 0 while it is closed.
        var epoch: Int32 = 0
        var isBusy = false
        /// They decide what is quiet, and what is said of it.
        var terms = (isolation: Int8(0), rack: "")
    }

    /// Reading fewer partitions again costs less than remembering them.
    private static let leastPartitions = 3
    /// In its own table.
    private static let id: Int32 = 1

    private let table: GuardedSessions
    private let state = Guarded(State())

    init(among totals: SessionTotals) {
        var bounds = FetchSessionTable.TargetBounds()
        bounds.ofAll /= 2
        table = GuardedSessions(
            FetchSessionTable(limit: 1, bounds: bounds), among: totals, takesSlots: false)
    }

    @inline(__always) static func suits(_ request: FetchRequest) -> Bool {
        guard request.sessionEpoch == -1, request.sessionId == 0 else { return false }
        let topics = request.topics
        return topics.indices.reduce(0) { $0 + topics[$1].partitions.count } >= leastPartitions
    }

    /// On the connection's loop. `prepare` must follow a plan, unless the connection is closed.
    func begin(_ request: FetchRequest, at now: MonotonicTime) -> FetchPlan? {
        let next = state.withLock { state -> (epoch: Int32, NamedPartitions.Changes?)? in
            if exchange(&state.isBusy, with: true) { return nil }
            let terms = (isolation: request.isolationLevel, rack: request.rackId)
            if state.terms != terms { state = State(isBusy: true, terms: terms) }
            return (state.epoch, state.partitions.update(request))
        }
        guard let (epoch, changes) = next else { return nil }
        guard let changes,
            var plan = try? table.begin(
                session: Self.id, epoch: epoch, changed: changes.changed,
                forgotten: changes.forgotten, newID: Self.id, now: now), plan.session != 0
        else {
            table.close(Self.id)
            state.withLock { $0 = State() }
            return nil
        }
        plan.targets = state.withLock { [plan] state in
            state.epoch = plan.nextEpoch
            return state.partitions.inOrder(plan.targets)
        }
        (plan.isIncremental, plan.implicit) = (false, self)
        return plan
    }

    /// The response, with what was read and what is known of the other partitions.
    func prepare(_ outcome: FetchOutcome, for call: Call<FetchResponse>) -> FetchAnswer {
        // Nobody else uses them while the session is busy.
        var partitions = state.withLock { exchange(&$0.partitions, with: NamedPartitions()) }
        let answer = partitions.answer(outcome, for: call)
        state.withLock { [partitions] in ($0.partitions, $0.isBusy) = (partitions, false) }
        return answer
    }

    /// The connection is closed.
    func end() { table.close(Self.id) }
}

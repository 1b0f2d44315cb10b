internal import LogCore

/// What keeps state between the rounds of a `WorkLoop`.
protocol Worker {
    /// Whether a round should begin with all that has arrived, instead of with one delivery.
    var drainsFeed: Bool { get }
    /// The milliseconds that the loop may wait for records before it calls the worker; nil for no limit.
    var patience: Int64? { get }
    /// Whether a stop point lies past open transactions, and the records that they hide.
    var waitsForTransactions: Bool { get }
    /// What a group keeps beside the positions of the next commit.
    var stamps: [Place: String] { get }

    /// Forgets everything that is not committed. A new assignment begins.
    func reset()
    /// Gets ready for a round with what has arrived. Returns false if there can be none yet.
    nonisolated(nonsending) func prepare(_ inbox: Inbox, _ feed: any WorkFeed) async throws -> Bool
    func hasWork(in inbox: Inbox) -> Bool
    /// Whether it has handled all that a loop with a stop point has to.
    func isAtTargets(of inbox: Inbox) -> Bool

    /// The positions that a round's commit has; nil if there is nothing to commit.
    func positionsToCommit(in inbox: Inbox, with output: EventOutput) -> [Place: Int64]?
    nonisolated(nonsending) func didCommit(_ output: EventOutput, ends: [Place: Int64]) async throws
}

extension Worker {
    var stamps: [Place: String] { [:] }
    var waitsForTransactions: Bool { false }

    func positionsToCommit(in inbox: Inbox, with output: EventOutput) -> [Place: Int64]? {
        inbox.hasMoved || !output.parts.isEmpty ? inbox.positions : nil
    }
}

/// Works in rounds: receive records, handle some, and commit the output with the positions.
///
/// The feed is held from the start of a round until its commit, so no other instance gets the
/// partitions in between. A failed commit ends the assignment, and everything since the last one is redone.
struct WorkLoop {
    private let feed: any WorkFeed
    private let worker: any Worker
    private let stop: StopPoint
    private let runtime: EventRuntime
    private var inbox: Inbox
    /// With a stop point: the topics whose targets are still right. Output to a topic moves its target.
    private var targeted: Set<String> = []

    init(_ feed: any WorkFeed, _ worker: any Worker, until stop: StopPoint, _ runtime: EventRuntime)
    {
        (self.feed, self.worker, self.stop, self.runtime) = (feed, worker, stop, runtime)
        inbox = Inbox(assignment: -1, runtime.limits)
    }

    /// - Parameter handle: takes some records, and returns what to commit with their positions.
    nonisolated(nonsending) mutating func run(
        _ handle: nonisolated(nonsending) (Inbox) async throws -> EventOutput
    ) async throws {
        var waits = false
        while true {
            try await receive(within: waits ? worker.patience : 0)
            waits = true
            guard inbox.isComplete, try await prepare() else { continue }
            if inbox.hasMoved || worker.hasWork(in: inbox), try await round(handle) {
                waits = false
            } else if stop.isAtEnd, worker.isAtTargets(of: inbox) {
                return
            }
        }
    }

    private nonisolated(nonsending) mutating func receive(within milliseconds: Int64?) async throws
    {
        var milliseconds = milliseconds
        while true {
            feed.pause(only: inbox.fullPlaces)
            let arrival = try await feed.next(within: milliseconds)
            milliseconds = 0
            if arrival.assignment != inbox.assignment {
                (inbox, targeted) = (Inbox(assignment: arrival.assignment, runtime.limits), [])
                worker.reset()
            }
            inbox.add(arrival)
            if arrival.records.isEmpty || !worker.drainsFeed { return }
        }
    }

    /// Returns false during an outage, which the loop waits out.
    private nonisolated(nonsending) mutating func prepare() async throws -> Bool {
        do {
            // A store adds a new partition without a new assignment.
            let queues = inbox.queues.filter {
                stop.isAtEnd && ($0.target == .max || !targeted.contains($0.place.topic))
            }
            if !queues.isEmpty {
                let ends = try await feed.ends(
                    of: queues.map(\.place), includingOpen: worker.waitsForTransactions)
                for queue in queues { queue.target = ends[queue.place] ?? 0 }
                targeted.formUnion(queues.map(\.place.topic))
            }
            return try await worker.prepare(inbox, feed)
        } catch let error as EventLogError where error.kind == .unavailable {
            try await runtime.sleep(milliseconds: 200)
            return false
        }
    }

    /// Returns false if nothing could be done.
    private nonisolated(nonsending) mutating func round(
        _ handle: nonisolated(nonsending) (Inbox) async throws -> EventOutput
    ) async throws -> Bool {
        guard feed.hold(assignment: inbox.assignment) else { return true }
        defer { feed.release() }
        let output = try await handle(inbox)
        try Task.checkCancellation()
        guard let positions = worker.positionsToCommit(in: inbox, with: output) else {
            return false
        }
        // Always with positions: they make a cluster refuse an instance that has been replaced.
        guard
            let ends = try await feed.commit(
                output, positions: positions, stamps: worker.stamps)
        else {
            return true
        }
        inbox.didCommit()
        targeted.subtract(output.parts.map(\.topic))
        try await worker.didCommit(output, ends: ends)
        return true
    }
}

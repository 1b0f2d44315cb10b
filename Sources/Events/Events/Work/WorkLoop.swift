internal import LogCore

/// What keeps state between the rounds of a `WorkLoop`.
protocol Worker {
    /// Whether it takes records by time, so that it must know which partitions have more to come.
    var mergesByTime: Bool { get }
    /// Whether it has something to do without any input.
    var hasWork: Bool { get }

    /// Forgets everything that is not committed. A new epoch begins.
    func reset()
    /// Gets ready for these partitions. It is called before each round.
    nonisolated(nonsending) func prepare(_ places: [Place]) async throws
    nonisolated(nonsending) func didCommit(_ output: EventOutput, ends: [Place: Int64]) async throws
}

/// Works in rounds: receive records, handle some, and commit the output with the positions.
///
/// The feed is held from the start of a round until its commit, so no other instance gets the
/// partitions in between. A failed commit ends the epoch, and everything since the last one is redone.
struct WorkLoop {
    private let feed: any WorkFeed
    private let worker: any Worker
    private let stop: StopPoint
    private var inbox = Inbox(epoch: -1)
    /// With a stop point: the topics whose targets are still right. Output to a topic moves its target.
    private var targeted: Set<String> = []

    init(_ feed: any WorkFeed, _ worker: any Worker, until stop: StopPoint) {
        (self.feed, self.worker, self.stop) = (feed, worker, stop)
    }

    /// - Parameter handle: takes some records, and returns what to commit with their positions.
    nonisolated(nonsending) mutating func run(
        _ handle: nonisolated(nonsending) (inout Inbox) async throws -> EventOutput
    ) async throws {
        var waits = false
        while true {
            try await receive(waits: waits)
            waits = true
            guard inbox.isComplete, try await prepare() else { continue }
            if inbox.hasWork || inbox.hasMoved || worker.hasWork {
                waits = try await !round(handle)
            } else if stop.isAtEnd, inbox.isAtTargets {
                return
            }
        }
    }

    private nonisolated(nonsending) mutating func receive(waits: Bool) async throws {
        var waits = waits
        while true {
            feed.pause(only: inbox.fullPlaces)
            let arrival = try await feed.next(within: waits ? nil : 0)
            waits = false
            if arrival.epoch != inbox.epoch {
                (inbox, targeted) = (Inbox(epoch: arrival.epoch), [])
                worker.reset()
            }
            inbox.add(arrival)
            if arrival.records.isEmpty || !worker.mergesByTime { return }
        }
    }

    /// Returns false during an outage, which the loop waits out.
    private nonisolated(nonsending) mutating func prepare() async throws -> Bool {
        let places = inbox.lanes.map(\.place)
        let lacksTargets = stop.isAtEnd && places.contains { !targeted.contains($0.topic) }
        do {
            try await worker.prepare(places)
            guard lacksTargets || (worker.mergesByTime && places.count > 1 && inbox.hasWork) else {
                return true
            }
            let ends = try await feed.ends(of: places, includingOpen: false)
            for (number, place) in places.enumerated() {
                inbox.lanes[number].end = ends[place] ?? 0
                if stop.isAtEnd, !targeted.contains(place.topic) {
                    inbox.lanes[number].target = ends[place] ?? 0
                }
            }
            targeted = Set(places.map(\.topic))
            return true
        } catch let error as EventLogError where error.kind == .unavailable {
            try await Task.sleep(for: .milliseconds(200))
            return false
        }
    }

    /// Returns false if nothing could be done before more records arrive.
    private nonisolated(nonsending) mutating func round(
        _ handle: nonisolated(nonsending) (inout Inbox) async throws -> EventOutput
    ) async throws -> Bool {
        guard feed.hold(epoch: inbox.epoch) else { return true }
        defer { feed.release() }
        let hadWork = worker.hasWork
        let output = try await handle(&inbox)
        guard inbox.hasMoved || !output.parts.isEmpty else { return hadWork }
        try Task.checkCancellation()
        // Always with positions: they make a cluster refuse an instance that has been replaced.
        guard let ends = try await feed.commit(output, positions: inbox.positions) else {
            return true
        }
        inbox.didCommit()
        targeted.subtract(output.parts.map(\.topic))
        try await worker.didCommit(output, ends: ends)
        return true
    }
}

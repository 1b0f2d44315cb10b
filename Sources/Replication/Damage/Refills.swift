internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives

/// Fills the gaps of this broker's logs from other replicas, on the loop of `DamageWatch`.
///
/// A partition is *waiting* from the moment that it is named until it has no gap. One `RefillAttempt` runs at a
/// time. After one that achieved something the next follows at once, and otherwise after a growing delay.
///
/// Inputs: the partitions that have gaps; time. Without any, it has no timer.
final class Refills {
    private struct Waiting {
        let since: MonotonicTime
        var due: MonotonicTime
        var backoff = Backoff(100...5000)
        /// The reason that was logged last.
        var reason: String?
    }

    /// Milliseconds for which a doubtful copy is put off.
    private static let patience: Int64 = 10_000
    /// Milliseconds after a copy that ran out of room, because each one downloads its segment again.
    private static let roomPause: Int64 = 20_000

    private let view: CurrentView
    private let reader: ReplicaReader
    private let world: World
    private let scope: Scope
    private let alarm: Alarm
    private var waiting: [TopicPartition: Waiting] = [:]
    private var isBusy = false

    private var now: MonotonicTime { scope.loop.now }

    init(view: CurrentView, reader: ReplicaReader, world: World, scope: Scope) {
        self.view = view
        self.reader = reader
        self.world = world
        self.scope = scope
        alarm = Alarm(in: scope)
    }

    /// Partitions that are waiting already keep their turn.
    func add(_ ids: Set<TopicPartition>) {
        for id in ids where waiting[id] == nil { waiting[id] = Waiting(since: now, due: now) }
        scheduleNext()
    }

    private var first: (key: TopicPartition, value: Waiting)? {
        waiting.min { ($0.value.due, $0.key) < ($1.value.due, $1.key) }
    }

    private func scheduleNext() {
        guard !isBusy, let due = first?.value.due else { return }
        alarm.set(at: max(due, now)) { [self] in startNext() }
    }

    private func startNext() {
        guard let (id, entry) = first else { return }
        let replica = try? view.now.replica(id.topic, id.partition.rawValue)
        guard let partition = replica, partition.hasGaps else {
            replica?.cancelRefillRequest()
            waiting[id] = nil
            return scheduleNext()
        }
        isBusy = true
        let attempt = RefillAttempt(
            partition, hasWaited: now.milliseconds(since: entry.since) >= Self.patience, view: view,
            reader: reader, world: world, scope: scope
        ) { [self] outcome in
            isBusy = false
            note(outcome, of: id)
            scheduleNext()
        }
        attempt.start()
    }

    private func note(_ outcome: RefillAttempt.Outcome, of id: TopicPartition) {
        guard var entry = waiting[id] else { return }
        defer { waiting[id] = entry }
        switch outcome {
        case .progress:
            entry.backoff.reset()
            entry.due = now
        case .waits(let reason, let ranOutOfRoom):
            entry.due = now.adding(
                milliseconds: ranOutOfRoom ? Self.roomPause : entry.backoff.next())
            // Most waits are over within seconds, as when all brokers start.
            guard ranOutOfRoom || entry.backoff.isAtLimit, entry.reason != reason else { return }
            entry.reason = reason
            world.log(.warn, "the refill of log \(id) waits: \(reason)")
        }
    }
}

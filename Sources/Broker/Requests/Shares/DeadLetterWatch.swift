internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication

/// Looks after the groups that name a dead-letter topic, also while no member fetches. Callable from any thread.
///
/// States: *idle*, without a timer, while no group names such a topic; *polling*; *stopped*, for good.
/// Input: each new view. Effects:
///
/// - A warning in the log when a group's topic becomes unusable.
/// - While it polls, it asks the share coordinators for pending letters, and loads their share partitions.
///   A new leader knows of none otherwise.
final class DeadLetterWatch: Sendable {
    typealias Problem = (group: String, topic: String, reason: String)

    private struct State {
        var isPolling = false
        var isStopped = false
        /// In the order of their groups.
        var problems: [Problem] = []
    }

    /// Milliseconds between two polls.
    private static let delays: ClosedRange<Int64> = 100...10_000

    private let partitions: SharePartitionSet
    private let loop: any EventLoop
    private let alarm: LoopBound<Alarm>
    private let state = Guarded(State())

    init(_ partitions: SharePartitionSet, on loop: any EventLoop) {
        self.partitions = partitions
        self.loop = loop
        alarm = LoopBound(Alarm(in: Scope(on: loop)), on: loop)
    }

    /// By one thread at a time.
    func metadataChanged(to view: ClusterView) {
        let problems = Self.problems(in: view)
        let known = Dictionary(
            state.withLock { exchange(&$0.problems, with: problems) }.map {
                ($0.group.exact, $0.reason)
            }
        ) { $1 }
        for (group, _, reason) in problems where known[group.exact] != reason {
            partitions.context.world.log(
                .warn,
                "share group \(group.debugDescription) may stall at a record that fails: \(reason)")
        }
        setPolling(!view.image.deadLetterTopics.isEmpty)
    }

    /// Idles until the next view.
    func pause() { setPolling(false) }

    func stop() {
        state.withLock { $0.isStopped = true }
        pause()
    }

    /// The groups whose dead-letter topic is unusable, in order.
    static func problems(in view: ClusterView) -> [Problem] {
        var reasons: [String: String?] = [:]
        return view.image.deadLetterTopics.compactMap { group, topic -> Problem? in
            let reason = reasons[topic] ?? view.problem(withDeadLetterTopic: topic)
            reasons.updateValue(reason, forKey: topic)
            return reason.map { (group, topic, $0) }
        }
    }

    private func setPolling(_ isPolling: Bool) {
        if state.withLock({ exchange(&$0.isPolling, with: isPolling) }) == isPolling { return }
        loop.execute { [self] in schedulePoll(Backoff(Self.delays)) }
    }

    /// On the loop.
    private func schedulePoll(_ backoff: Backoff) {
        guard state.withLock({ $0.isPolling && !$0.isStopped }) else { return alarm.value.cancel() }
        var next = backoff
        let delay = next.next()
        alarm.value.set(after: delay) { [self, next] in
            partitions.context.states.findPendingLetters { [self] keys in
                if !keys.isEmpty { loop.execute { [self] in load(keys) } }
            }
            schedulePoll(next)
        }
    }

    /// A share partition stays loaded until its letters are written.
    private func load(_ keys: [SharePartitionKey]) {
        guard state.withLock({ $0.isPolling }) else { return }
        let view = partitions.context.view.now
        for key in keys {
            if let driver = partitions[key] {
                driver.load()
            } else if let led = try? LedPartition(key, in: view),
                let driver = try? partitions.attach(key, to: led, in: view, on: loop)
            {
                driver.load()
                driver.detach()
            }
        }
    }
}

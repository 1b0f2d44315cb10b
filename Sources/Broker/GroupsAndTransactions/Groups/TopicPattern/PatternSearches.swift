internal import ApusMetadata
internal import ApusPrimitives

/// A shard's searches that take more than one step, and their latest results. One search runs at a
/// time. Groups with the same pattern share it, and pick up the result with their next heartbeat.
///
/// Bounds: a full queue ignores requests, and the oldest results make room for a new one. A group
/// asks again with each heartbeat until it has a result.
struct PatternSearches: Sendable {
    struct Result: Sendable {
        let outcome: PatternSearch.Outcome
        /// The cluster's last change of topics when the search began.
        let topicsChanged: Offset

        fileprivate var nameCount: Int {
            if case .topics(let names) = outcome { names.count } else { 0 }
        }
    }

    /// The most patterns that wait, and the most results.
    static let limit = 64
    /// The most names in all results together, unless there is only one result.
    private static let nameLimit = 32_768

    /// The first one is being searched for.
    private var queue: [String] = []
    private var running: (search: PatternSearch, topicsChanged: Offset)?
    private(set) var results: [ExactString: Result] = [:]
    /// The keys of `results`, oldest first.
    private var finished: [String] = []

    /// Queues the patterns that are not queued yet.
    mutating func request(_ patterns: [String], _ step: inout GroupStep) {
        let wasIdle = queue.isEmpty
        for pattern in patterns where queue.count < Self.limit && !queue.contains(exactly: pattern)
        {
            queue.append(pattern)
        }
        if wasIdle { schedule(&step) }
    }

    /// Does one slice of the work.
    mutating func timerFired(in cluster: MetadataImage, _ step: inout GroupStep) {
        guard let pattern = queue.first else { return }
        defer { schedule(&step) }
        var budget = PatternSearch.slice
        if running == nil {
            let search = PatternSearch(for: pattern, in: cluster.topicIDs.keys, budget: &budget)
            running = (search, cluster.topicsChanged)
        }
        guard let outcome = running?.search.advance(budget: &budget), let ended = running.take()
        else { return }
        keep(Result(outcome: outcome, topicsChanged: ended.topicsChanged), of: queue.removeFirst())
    }

    /// The pause leaves most of the event loop's time to others.
    private func schedule(_ step: inout GroupStep) {
        if queue.isEmpty { return }
        step.setTimer(.patternSearch, at: step.now.monotonic.adding(milliseconds: 1))
    }

    private mutating func keep(_ result: Result, of pattern: String) {
        results[pattern] = result
        finished.removeAll { $0.exact == pattern.exact }
        finished.append(pattern)
        var names = results.values.reduce(0) { $0 + $1.nameCount }
        while finished.count > Self.limit || finished.count > 1 && names > Self.nameLimit {
            names -= results.removeValue(forKey: finished.removeFirst())?.nameCount ?? 0
        }
    }
}

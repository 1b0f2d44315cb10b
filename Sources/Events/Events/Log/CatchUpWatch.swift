internal import ApusPrimitives
internal import LogCore

/// Finds out when a reader has handled all that its topic had at the first check, and then calls its action once.
///
/// A partition counts if the feed has come that far, or if the reader's name has committed that far. So
/// the instances of a consumer group need not know how its partitions are shared.
final class CatchUpWatch: Sendable {
    /// What is being read.
    struct Source: Sendable {
        let backend: any EventBackend
        let topic: String
        /// nil for a reader without a name.
        let name: String?
    }

    private struct State {
        /// nil once it has been called.
        var action: (@Sendable () async throws -> Void)?
        /// By partition, the ends that have not been reached; nil before the first check.
        var goals: [Int: Int64]?
        var nextRefresh = MonotonicTime(nanoseconds: .min)
    }

    private static let refreshMilliseconds: Int64 = 1000

    private let source: Source
    private let state: Watched<State>

    init(_ source: Source, _ action: @escaping @Sendable () async throws -> Void) {
        self.source = source
        state = Watched(State(action: action))
    }

    /// - Precondition: the loop has handled all that the feed has delivered.
    nonisolated(nonsending) func check(_ feed: any RecordFeed) async throws {
        guard state.value.action != nil else { return }
        if source.backend.runtime.now >= state.value.nextRefresh {
            // The feed waits out an outage, and the next check tries again.
            do { try await refreshGoals() } catch let error as EventLogError
                where error.kind == .unavailable
            {}
        }
        let positions = feed.positions
        let isCaughtUp = state.update { state in
            state.goals = state.goals?.filter { positions[$0.key] ?? 0 < $0.value }
            return state.goals?.isEmpty == true
        }
        if isCaughtUp { try await finish() }
    }

    nonisolated(nonsending) func finish() async throws {
        try await state.update { $0.action.take() }?()
    }

    /// A goal only falls, which it does if its partition loses records.
    private nonisolated(nonsending) func refreshGoals() async throws {
        let backend = source.backend
        let ends = try await backend.offsets(of: source.topic, at: .latest)
        var passed: [Int: Int64] = [:]
        if let name = source.name {
            let starts = try await backend.offsets(of: source.topic, at: .earliest)
            passed = try await backend.positions(of: name, in: source.topic)
                .merging(zip(0..., starts)) { own, _ in own }
        }
        let next = backend.runtime.now.adding(milliseconds: Self.refreshMilliseconds)
        state.update { state in
            var goals = state.goals ?? Dictionary(zip(0..., ends)) { $1 }
            for (partition, goal) in goals {
                let end = min(goal, ends.indices.contains(partition) ? ends[partition] : 0)
                goals[partition] = passed[partition] ?? 0 < end ? end : nil
            }
            state.goals = goals
            state.nextRefresh = next
        }
    }
}

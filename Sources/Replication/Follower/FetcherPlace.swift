internal import Synchronization

/// A fetcher's place among those that copy from one leader.
///
/// The leader judges a follower as a whole. So while one fetcher is *stalled*, the others say so in their requests, and the
/// leader sees the silence that it would see of a single connection. A fetcher that stays stalled while another is *served*
/// has a bad connection, not a bad leader, and hands its partitions over.
struct FetcherPlace: Sendable {
    enum Progress {
        /// It waits for nothing, or not for long yet.
        case none
        /// It has had a response since the last tick but one.
        case served
        /// It has waited for a whole tick.
        case stalled
    }

    /// What the fetchers of one leader share, with a bit for each of at most 64. Callable from any thread.
    final class Team: Sendable {
        let size: Int
        fileprivate let served = Atomic<UInt64>(0)
        fileprivate let stalled = Atomic<UInt64>(0)

        init(size: Int) { self.size = size }

        func isServed(_ number: Int) -> Bool { served.load(ordering: .relaxed) >> number & 1 == 1 }
    }

    let team: Team
    let number: Int
    private var progress = Progress.none

    init(_ number: Int = 0, in team: Team = Team(size: 1)) {
        self.number = number
        self.team = team
    }

    private var bit: UInt64 { 1 << number }
    var isAnotherStalled: Bool { team.stalled.load(ordering: .relaxed) & ~bit != 0 }
    var isLeftBehind: Bool { progress == .stalled && team.served.load(ordering: .relaxed) != 0 }

    mutating func note(_ new: Progress) {
        if progress == new { return }
        let old = exchange(&progress, with: new)
        if old == .served || new == .served { team.served.bitwiseXor(bit, ordering: .relaxed) }
        if old == .stalled || new == .stalled { team.stalled.bitwiseXor(bit, ordering: .relaxed) }
    }
}

internal import Synchronization

/// A fetcher's place among those that copy from one leader.
///
/// The leader judges a follower as a whole. So while one fetcher is *stalled*, the others say so in their requests, and the
/// leader sees the silence that it would see of a single connection.
struct FetcherPlace: Sendable {
    /// What the fetchers of one leader share. Callable from any thread.
    final class Team: Sendable {
        let size: Int
        fileprivate let stalledCount = Atomic(0)

        init(size: Int) { self.size = size }
    }

    let team: Team
    let number: Int
    private(set) var isStalled = false

    init(_ number: Int = 0, in team: Team = Team(size: 1)) {
        self.number = number
        self.team = team
    }

    var isAnotherStalled: Bool { team.stalledCount.load(ordering: .relaxed) > (isStalled ? 1 : 0) }

    mutating func note(isStalled: Bool) {
        if self.isStalled == isStalled { return }
        self.isStalled = isStalled
        team.stalledCount.add(isStalled ? 1 : -1, ordering: .relaxed)
    }
}

/// What the connections of one loop keep in memory: requests without a reply, and replies that are not sent.
///
/// Each connection has bounds of its own (`ConnectionOptions`), but there may be many connections. While
/// all of them together keep more than the limit, each may keep no more than `modest`, so nothing more is
/// read of those that do.
///
/// Enough connections exceed the limit with their modest shares alone. Then the loop is *crowded*: a
/// client may have one request at a time, and a request longer than `small` waits for room.
struct KeptMemory {
    /// What a connection may keep while memory is short.
    static let modest = 64 << 10
    /// The longest read and the longest request while the loop is crowded.
    static let small = 2 << 10

    /// What one connection keeps, in bytes.
    struct Use: Equatable {
        /// Requests without a reply, and replies that are not sent.
        var kept = 0
        /// Those and the bytes that are not parsed yet, up to `modest`. 0 for the cluster's own connections.
        var share = 0
    }

    private let memory: NetworkMemory
    private let loops: Int
    /// Connections may keep so many bytes while nothing is on loan.
    private let fullLimit: Int
    /// It changes only in `updateLimit`, so that the loop can wake those who wait for room.
    private var limit: Int
    private var total = Use()

    /// - Parameter loops: how many loops share `memory`.
    init(_ memory: NetworkMemory, loops: Int) {
        self.memory = memory
        self.loops = loops
        fullLimit = memory.kept / loops
        limit = fullLimit
    }

    var isShort: Bool { total.kept > limit }
    /// The cluster's own connections lend nothing.
    var isShortForCluster: Bool { total.kept > fullLimit }
    var isCrowded: Bool { total.share > limit }
    /// Whether a quarter of the limit is free of modest shares.
    var hasRoom: Bool { total.share <= limit - limit / 4 }

    /// Takes account of what is on loan now.
    mutating func updateLimit() { limit = memory.loan.remainder(ofKept: fullLimit, loops: loops) }

    /// A connection keeps `now`, after `before`.
    mutating func change(from before: Use, to now: Use) {
        total.kept += now.kept - before.kept
        total.share += now.share - before.share
    }
}

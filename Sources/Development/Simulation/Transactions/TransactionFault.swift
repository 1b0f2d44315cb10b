/// What goes wrong with a cluster that has transactions.
enum TransactionFault: PlannedFault {
    /// Another process takes over a transactional id, and the one before goes on.
    case replace
    /// The process of a node dies, and is started again. What it coordinated moves.
    case kill
    case stop
    case pause
    /// A node reaches no other, and is reached by none. One that is alone loses power.
    case isolate
    /// A connection ends.
    case disconnect
    /// All machines go dark at once.
    case blackout
    /// A follower dies, and returns when its leader has died too. Only in runs that allow such elections.
    case uncleanElection

    var usualWeight: Int {
        switch self {
        case .replace, .uncleanElection: 4
        case .blackout: 3
        case .kill, .pause, .disconnect: 2
        case .stop, .isolate: 1
        }
    }
}

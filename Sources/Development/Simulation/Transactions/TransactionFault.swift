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

    var usualWeight: Int {
        switch self {
        case .replace: 4
        case .kill, .pause, .disconnect: 2
        case .stop, .isolate: 1
        }
    }
}

/// What goes wrong with a cluster that has a share group. The members have mishaps of their own.
enum ShareFault: PlannedFault {
    /// The process of a node dies, and is started again.
    case kill
    case stop
    case pause
    /// A node reaches no other, and is reached by none. One that is alone loses power.
    case isolate
    /// A connection ends.
    case disconnect
    /// All machines go dark at once.
    case blackout

    var usualWeight: Int {
        switch self {
        case .kill, .disconnect: 3
        case .stop, .pause, .isolate: 2
        case .blackout: 4
        }
    }
}

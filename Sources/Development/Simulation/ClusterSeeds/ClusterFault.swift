/// What goes wrong with a cluster.
enum ClusterFault: PlannedFault {
    /// The process of a node dies, and is started again.
    case kill
    /// As many at once as the seed likes.
    case killSeveral
    /// A machine goes dark: what was not synced may be gone.
    case losePower
    /// All of them at once.
    case blackout
    case stop
    /// A process does nothing for a while.
    case pause
    /// Two nodes do not reach each other for a while, or one does not reach the other.
    case cut
    /// A node reaches no other, or is reached by none, or both.
    case isolate
    /// A machine's disk has no room for a while.
    case fullDisk
    /// Syncs take their time.
    case slowDisk
    /// A machine has another time of day than the others.
    case clockJump
    /// A partition gets other replicas.
    case reassign
    /// A connection ends.
    case disconnect

    var usualWeight: Int {
        switch self {
        case .kill, .pause, .cut, .isolate: 3
        case .stop, .disconnect, .losePower, .blackout: 2
        case .killSeveral, .fullDisk, .slowDisk, .clockJump, .reassign: 1
        }
    }
}

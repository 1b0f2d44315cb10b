/// What goes wrong with a quorum.
enum QuorumFault: PlannedFault {
    /// A process dies, and is started again.
    case kill
    /// A machine loses its power, and with it what was not synced.
    case losePower
    /// As `kill`, whoever leads.
    case killLeader
    /// A process does nothing for a while.
    case pause
    /// Nothing gets from one node to another for a while, one way.
    case cut
    /// A node reaches no other, or is reached by none, or both.
    case isolate
    /// Messages are lost, doubled or late from now on, or all arrive again.
    case weather
    /// Syncs take longer from now on, or are fast again.
    case slowDisks
    /// A disk has no room for a while.
    case fullDisk
    /// A clock jumps ahead.
    case clock
    /// A node takes a snapshot, and may drop the log before it.
    case snapshot
    /// The newest snapshot of a node cannot be read any more.
    case damagedSnapshot
    /// A process stops cleanly, and is started again.
    case stop
    /// The controller cannot go on.
    case resign
    /// A node comes back with an empty disk.
    case emptyDisk
    /// A process comes back at another address.
    case newAddress
    /// Not wrong at all: voters are named in the log, added, taken out, or replaced.
    case voters

    var usualWeight: Int {
        switch self {
        case .snapshot: 4
        case .kill, .losePower, .killLeader, .pause, .cut, .isolate, .voters: 2
        default: 1
        }
    }
}

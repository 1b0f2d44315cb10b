internal import ApusCoordination

/// A driver that does something else than the machine says. It sees one node at a time.
struct QuorumTampering {
    enum Reaction {
        case perform(QuorumEffect)
        case step(QuorumEvent)
    }

    var event: (QuorumEvent, QuorumMachine) -> QuorumEvent = { event, _ in event }
    var effect: (QuorumEffect, QuorumMachine) -> [Reaction] = { effect, _ in [.perform(effect)] }
    /// After each step.
    var addition: (QuorumMachine) -> [QuorumEffect] = { _ in [] }
    /// Before a process starts.
    var disk: (QuorumDisk) -> QuorumDisk = { $0 }
    /// As `disk`, for a node that has lost one.
    var replacedDisk: (QuorumDisk) -> QuorumDisk = { $0 }
    /// Before it is written.
    var snapshot: (QuorumDisk.Snapshot) -> QuorumDisk.Snapshot = { $0 }
}

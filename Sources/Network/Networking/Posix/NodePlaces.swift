internal import Synchronization

/// What a listener keeps for other nodes, so that clients cannot lock them out. Callable from any loop.
///
/// Nobody knows who has connected before the first request. So a connection that the limits refuse is accepted *on trial*,
/// until its handler says who it is (`Connection.identify`). A client is then disconnected, and a node takes a *place*.
/// Nodes within the limits take places too, because those come with memory of their own.
///
/// Both kinds are bounded. The oldest trial makes room for a new one, and a node without a place counts as a client.
final class NodePlaces: Sendable {
    /// How long a trial may last.
    static let trialMilliseconds: Int64 = 10_000

    let trials: NewestConnections
    /// For the partly received requests of nodes.
    let memory: FrameMemory
    private let free: Mutex<Int>
    /// How many more sockets may be accepted for a trial. Other loops close the oldest ones, which takes a moment.
    private let freeTrials: Atomic<Int>

    /// - Parameter frameBytes: what the partly received requests of clients may take.
    init(_ descriptors: DescriptorBudget, frameBytes: Int, loops: Int) {
        trials = NewestConnections(limit: descriptors.trials)
        memory = FrameMemory(limit: frameBytes / 8, loops: loops)
        free = Mutex(descriptors.places)
        freeTrials = Atomic(2 * descriptors.trials)
    }

    var hasRoomForTrial: Bool { freeTrials.load(ordering: .relaxed) > 0 }

    /// Only on the listener's loop, and only if `hasRoomForTrial`.
    func trialBegan() { freeTrials.subtract(1, ordering: .relaxed) }

    func trialEnded() { freeTrials.add(1, ordering: .relaxed) }

    /// Returns false if all places are taken.
    func take() -> Bool {
        free.withLock { free in
            if free == 0 { return false }
            free -= 1
            return true
        }
    }

    func release() { free.withLock { $0 += 1 } }
}

/// Keeps a listener from taking the descriptors that the node needs for its files and its own connections.
///
/// The system hands out the lowest free descriptor, so an accepted socket's number tells how many are in use, whatever
/// uses them. Of the limit, the top quarter is left for logs, and the sixteenth below it for the node's other needs.
/// The next sixteenth is for connections of other nodes. Files may have taken those numbers, so a bounded number of
/// nodes is admitted above them too.
struct DescriptorBudget: Sendable {
    /// From this number on, idle connections are closed.
    let crowded: Int
    /// From this number on, a new connection is refused.
    let full: Int
    /// From this number on, not even a node is admitted.
    let exhausted: Int
    /// How many connections may be known as nodes', and how many may be on trial (`NodePlaces`).
    let places: Int
    let trials: Int

    /// - Parameter isForNodes: clients have other listeners.
    init(limit: Int, isForNodes: Bool) {
        let step = min(max(limit / 16, 32), limit / 8)
        let top = limit - limit / 4 - step
        full = isForNodes ? top : top - step
        crowded = top - step - step / 2
        exhausted = limit - step / 2
        places = min(step, 1024)
        trials = max(min(step / 2, 256), 1)
    }
}

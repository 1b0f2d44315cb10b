/// Is woken when a partition has new records, changes its leader, or goes away.
package protocol PartitionWaiter: AnyObject, Sendable {
    /// Called from any thread, outside the partition's lock.
    ///
    /// - Parameter place: the number that the waiter gave the partition when it was parked.
    func wake(at place: Int)
}

/// The waiters of a partition, each once.
///
/// To add and to remove one takes the same time, however many there are. The order depends only on
/// who was added and removed, so that a run can be repeated.
struct Waiters: Sendable {
    struct Parked: Sendable {
        let waiter: any PartitionWaiter
        /// What the waiter calls the partition.
        let place: Int

        func wake() { waiter.wake(at: place) }
    }

    private(set) var all: [Parked] = []
    /// Where in `all` each of them is.
    private var positions: [ObjectIdentifier: Int] = [:]

    mutating func add(_ waiter: any PartitionWaiter, at place: Int) {
        let key = ObjectIdentifier(waiter)
        if positions[key] != nil { return }
        positions[key] = all.count
        all.append(Parked(waiter: waiter, place: place))
    }

    /// The last one takes the place of the one that goes.
    mutating func remove(_ waiter: any PartitionWaiter) {
        guard let position = positions.removeValue(forKey: ObjectIdentifier(waiter)) else { return }
        let last = all.removeLast()
        if position == all.count { return }
        all[position] = last
        positions[ObjectIdentifier(last.waiter)] = position
    }
}

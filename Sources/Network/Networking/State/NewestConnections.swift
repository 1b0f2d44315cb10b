internal import Synchronization

/// The newest connections of some kind, so that silent ones keep nobody out. Callable from any thread.
package final class NewestConnections: Sendable {
    private let limit: Int
    /// The oldest first.
    private let all = Mutex<[any Connection]>([])

    package init(limit: Int) { self.limit = limit }

    /// Returns the one that has to make room.
    package func add(_ connection: any Connection) -> (any Connection)? {
        all.withLock { all in
            all.append(connection)
            return all.count > limit ? all.removeFirst() : nil
        }
    }

    package func remove(_ connection: any Connection) {
        all.withLock { all in
            if let index = all.lastIndex(where: { $0 === connection }) { all.remove(at: index) }
        }
    }
}

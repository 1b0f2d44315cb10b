package import ApusPrimitives

/// Which records of a partition each reader was last sent. A reader that then goes back, or out of range,
/// may have found damage in them.
///
/// Holds one place for each of the last few readers. With more of them at a time a repetition may go
/// unseen, but not for ever. Callable from any thread.
package struct SentPlaces: ~Copyable, Sendable {
    package struct Reader: Sendable {
        package let connection: UInt64
        let isFollower: Bool

        package init(connection: UInt64, isFollower: Bool) {
            self.connection = connection
            self.isFollower = isFollower
        }
    }
    package struct Sent: Sendable, Equatable {
        package let offset: Offset
        package let byteCount: Int

        package init(offset: Offset, byteCount: Int) {
            self.offset = offset
            self.byteCount = byteCount
        }
    }
    // Not private: the compiler fails on the layout of who holds this.
    package struct Place: Sendable {
        package let connection: UInt64
        /// nil once it has been checked.
        package var sent: Sent?
        var nextCheck = MonotonicTime(nanoseconds: .min)
    }
    struct State: Sendable {
        var places: [Place] = []
        /// The place that gives way to the next reader.
        var oldest = 0
    }
    private static let limit = 8
    /// A consumer causes at most one check in this many milliseconds. Followers back off by themselves,
    /// and rely on the check (`HeaderDoubts`).
    private static let interval: Int64 = 1000

    private let state = Guarded(State())

    package func note(_ sent: Sent, to connection: UInt64) {
        state.withLock { state in
            if let own = state.places.firstIndex(where: { $0.connection == connection }) {
                state.places[own].sent = sent
                return
            }
            let place = Place(connection: connection, sent: sent)
            if state.places.count < Self.limit {
                state.places.append(place)
            } else {
                state.places[state.oldest] = place
                state.oldest = (state.oldest + 1) % Self.limit
            }
        }
    }

    /// What the reader was last sent, if that is to be checked now.
    ///
    /// - Parameter offset: what it asks for; nil for an offset that is out of range.
    func takeSuspect(of reader: Reader, asking offset: Offset?, _ clock: any Clock) -> Sent? {
        state.withLock { state in
            guard let own = state.places.firstIndex(where: { $0.connection == reader.connection }),
                let sent = state.places[own].sent, offset ?? sent.offset <= sent.offset
            else { return nil }
            let now = clock.monotonic()
            guard reader.isFollower || state.places[own].nextCheck <= now else { return nil }
            state.places[own].nextCheck = now.adding(milliseconds: Self.interval)
            return state.places[own].sent.take()
        }
    }
}

internal import ApusPrimitives
internal import Synchronization

/// Memory that the frames under way take in a process, and the connections that wait for some.
///
/// A frame counts with its whole length from the start, so that all that were begun can be finished. When
/// it has come it does not count any more: `ConnectionOptions.unansweredBytes` and `KeptMemory` bound what
/// waits for a reply. A quarter of the memory is for frames of up to 1 MiB alone, so that long ones do not
/// hold them up.
///
/// Who begins a frame and does not go on keeps others from theirs. So a connection that has waited for a
/// second has the greediest frame given up: the one with the most bytes times its age.
///
/// Callable from any loop.
final class FrameMemory: Sendable {
    /// Between two looks of a connection that waits, and the least age of a frame that is given up.
    static let patienceMilliseconds: Int64 = 1000
    private static let shortFrame = 1 << 20

    private struct Frame {
        let connection: SocketConnection
        let bytes: Int
        let start: MonotonicTime

        func greed(at now: MonotonicTime) -> Double {
            Double(bytes) * Double(now.milliseconds(since: start))
        }
    }

    private struct State {
        var reserved = 0
        /// Of long frames.
        var reservedByLong = 0
        /// By the ids of their connections, each of which receives one at a time.
        var frames: [UInt64: Frame] = [:]
        var waiting: [SocketConnection] = []

        /// One that is larger than all there may be has room when nothing else is under way.
        func hasRoom(for bytes: Int, within limit: Int) -> Bool {
            if reserved == 0 { return true }
            let isLong = bytes > FrameMemory.shortFrame
            return bytes <= limit - reserved
                && (!isLong || reservedByLong == 0 || bytes <= limit - limit / 4 - reservedByLong)
        }

        mutating func reserve(_ bytes: Int) {
            reserved += bytes
            if abs(bytes) > FrameMemory.shortFrame { reservedByLong += bytes }
        }
    }

    /// Frames may take so many bytes while nothing is on loan.
    let limit: Int
    private let loan: NetworkMemory.Loan
    private let state = Mutex(State())

    init(limit: Int, loan: NetworkMemory.Loan = NetworkMemory.Loan()) {
        self.limit = limit
        self.loan = loan
    }

    /// Reserves memory for a frame. Returns false where there is none now; the connection then waits for
    /// some, and `memoryWasFreed` is called on its loop.
    func reserve(_ bytes: Int, for connection: SocketConnection, at now: MonotonicTime) -> Bool {
        state.withLock { state in
            guard state.hasRoom(for: bytes, within: loan.remainder(ofFrames: limit)) else {
                state.waiting.append(connection)
                return false
            }
            state.reserve(bytes)
            state.frames[connection.id] = Frame(connection: connection, bytes: bytes, start: now)
            return true
        }
    }

    func hasRoom(for bytes: Int) -> Bool {
        state.withLock { $0.hasRoom(for: bytes, within: loan.remainder(ofFrames: limit)) }
    }

    /// Gives back what was reserved for the connection's frame.
    func release(of connection: SocketConnection) {
        let waiting = state.withLock { state in
            guard let frame = state.frames.removeValue(forKey: connection.id) else {
                return [SocketConnection]()
            }
            state.reserve(-frame.bytes)
            defer { state.waiting = [] }
            return state.waiting
        }
        for connection in waiting {
            connection.home.execute { connection.memoryWasFreed() }
        }
    }

    /// Closes the connection with the greediest frame, unless all are young.
    func giveUpGreediest(at now: MonotonicTime) {
        let greediest = state.withLock { state in
            state.frames.values
                .filter { now.milliseconds(since: $0.start) >= Self.patienceMilliseconds }
                .max {
                    ($0.greed(at: now), $1.connection.id) < ($1.greed(at: now), $0.connection.id)
                }
        }
        guard let greediest else { return }
        let (connection, age) = (greediest.connection, now.milliseconds(since: greediest.start))
        connection.home.execute {
            connection.violation(
                "its request of \(greediest.bytes) bytes was still incomplete after \(age) "
                    + "ms, and others were waiting for the memory (queued.max.request.bytes)")
        }
    }
}

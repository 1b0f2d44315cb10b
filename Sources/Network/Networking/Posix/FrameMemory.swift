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
/// Callable from any loop. Each loop lists its own frames, so a short one that finds room takes no lock that loops share.
final class FrameMemory: Sendable {
    /// Between two looks of a connection that waits, and the least age of a frame that is given up.
    static let patienceMilliseconds: Int64 = 1000
    private static let shortFrame = 1 << 20

    fileprivate struct Frame {
        let connection: SocketConnection
        let bytes: Int
        let start: MonotonicTime

        func greed(at now: MonotonicTime) -> Double {
            Double(bytes) * Double(now.milliseconds(since: start))
        }
    }

    /// The frames of one loop, by the ids of their connections, each of which receives one at a time.
    private final class LoopFrames: Sendable {
        let frames = Mutex<[UInt64: Frame]>([:])
    }

    /// Frames may take so many bytes while nothing is on loan.
    let limit: Int
    private let loan: NetworkMemory.Loan
    private let byLoop: [LoopFrames]
    private let reserved = Atomic(0)
    private let reservedByLong = Mutex(0)
    private let waiting = Mutex<[SocketConnection]>([])
    private let hasWaiting = Atomic(false)

    init(limit: Int, loops: Int, loan: NetworkMemory.Loan = NetworkMemory.Loan()) {
        self.limit = limit
        self.loan = loan
        byLoop = (0..<loops).map { _ in LoopFrames() }
    }

    /// Reserves memory for a frame. Returns false where there is none now; the connection then waits for
    /// some, and `memoryWasFreed` is called on its loop.
    func reserve(_ bytes: Int, for connection: SocketConnection, at now: MonotonicTime) -> Bool {
        let isTaken =
            take(bytes)
            || waiting.withLock { waiting in
                // Set before the second try, so that a release after that try sees it.
                hasWaiting.store(true, ordering: .sequentiallyConsistent)
                if take(bytes) { return true }
                waiting.append(connection)
                return false
            }
        guard isTaken else { return false }
        byLoop[connection.home.number].frames.withLock {
            $0[connection.id] = Frame(connection: connection, bytes: bytes, start: now)
        }
        return true
    }

    private func take(_ bytes: Int) -> Bool {
        if bytes <= Self.shortFrame { return add(bytes, besideLong: 0) }
        return reservedByLong.withLock { long in
            guard add(bytes, besideLong: long) else { return false }
            long += bytes
            return true
        }
    }

    private func add(_ bytes: Int, besideLong long: Int) -> Bool {
        var all = reserved.load(ordering: .sequentiallyConsistent)
        while fits(bytes, beside: all, long: long) {
            let (isAdded, found) = reserved.compareExchange(
                expected: all, desired: all + bytes, ordering: .sequentiallyConsistent)
            if isAdded { return true }
            all = found
        }
        return false
    }

    /// One that is larger than all there may be has room when nothing else is under way.
    private func fits(_ bytes: Int, beside all: Int, long: Int) -> Bool {
        let limit = loan.remainder(ofFrames: limit)
        return all == 0 || bytes <= limit - all && (long == 0 || bytes <= limit - limit / 4 - long)
    }

    func hasRoom(for bytes: Int) -> Bool {
        let long = bytes > Self.shortFrame ? reservedByLong.withLock { $0 } : 0
        return fits(bytes, beside: reserved.load(ordering: .relaxed), long: long)
    }

    /// Gives back what was reserved for the connection's frame.
    func release(of connection: SocketConnection) {
        let frame = byLoop[connection.home.number].frames.withLock {
            $0.removeValue(forKey: connection.id)
        }
        guard let bytes = frame?.bytes else { return }
        if bytes > Self.shortFrame { reservedByLong.withLock { $0 -= bytes } }
        reserved.subtract(bytes, ordering: .sequentiallyConsistent)
        guard hasWaiting.load(ordering: .sequentiallyConsistent) else { return }
        let woken = waiting.withLock { waiting in
            hasWaiting.store(false, ordering: .sequentiallyConsistent)
            return exchange(&waiting, with: [])
        }
        for connection in woken {
            connection.home.execute { connection.memoryWasFreed() }
        }
    }

    /// Closes the connection with the greediest frame, unless all are young.
    func giveUpGreediest(at now: MonotonicTime) {
        let greediest = byLoop.flatMap { $0.frames.withLock { Array($0.values) } }
            .filter { now.milliseconds(since: $0.start) >= Self.patienceMilliseconds }
            .max { ($0.greed(at: now), $1.connection.id) < ($1.greed(at: now), $0.connection.id) }
        guard let greediest else { return }
        let (connection, age) = (greediest.connection, now.milliseconds(since: greediest.start))
        connection.home.execute {
            connection.violation(
                "its request of \(greediest.bytes) bytes was still incomplete after \(age) "
                    + "ms, and others were waiting for the memory (queued.max.request.bytes)")
        }
    }
}

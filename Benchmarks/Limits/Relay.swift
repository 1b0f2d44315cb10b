internal import ApusPrimitives
internal import Glibc
internal import Synchronization

/// Forwards connections to a port of the loopback, as a long or slow link would. It runs until it is killed.
///
/// TCP ends at the relay, so the delay causes no slow start, and nothing is lost.
struct Relay: Sendable {
    let target: UInt16
    /// Seconds in each direction.
    let delay: Double
    /// In each direction, for all connections together. 0 is no limit.
    let bytesPerSecond: Int

    /// Further connections wait until one closes.
    private static let connectionLimit = 32

    func run(listener: CInt) throws(BenchmarkFailed) {
        removeTimerSlack()
        let bottlenecks = (0..<2).map { _ in
            bytesPerSecond > 0 ? Bottleneck(bytesPerSecond: bytesPerSecond) : nil
        }
        _ = try results(ofThreads: Self.connectionLimit) { (_) throws(BenchmarkFailed) in
            while true {
                let outer = accept(listener, nil, nil)
                guard outer >= 0 else { throw BenchmarkFailed("cannot accept: \(lastError())") }
                forward(outer, through: bottlenecks)
            }
        }
    }

    private func forward(_ outer: CInt, through bottlenecks: [Bottleneck?]) {
        let ends = [outer, socket(AF_INET, CInt(SOCK_STREAM.rawValue), 0)]
        defer { for end in ends { close(end) } }
        for end in ends { configure(end) }
        // The address is valid during the call.
        let status = unsafe loopback(target).withSockaddr { unsafe connect(ends[1], $0, $1) }
        guard status == 0 else { return }
        onThreads(2) { side in
            var line = DelayLine(
                from: ends[side], to: ends[1 - side], delay: delay, bottlenecks[side])
            do throws(BenchmarkFailed) { try line.run() } catch {
                for end in ends { shutdown(end, CInt(SHUT_RDWR)) }
            }
        }
    }

    private func configure(_ socket: CInt) {
        var options = [(CInt(IPPROTO_TCP), TCP_NODELAY, CInt(1))]
        if bytesPerSecond > 0 {
            // With the loopback's 64 KiB segments, the kernel's buffers would queue seconds of a slow link.
            options += [(CInt(IPPROTO_TCP), TCP_MAXSEG, 1460), (SOL_SOCKET, SO_RCVBUF, 32 << 10)]
        }
        for (level, name, value) in options {
            // The length is that of the array's only element.
            unsafe setsockopt(socket, level, name, [value], socklen_t(MemoryLayout<CInt>.size))
        }
    }
}

/// The rate limit that all connections share in one direction.
private final class Bottleneck: Sendable {
    /// A connection is not read while its bytes still have to wait longer than this.
    static let queueSeconds = 0.02

    private let bytesPerSecond: Int
    private let busyUntil = Mutex(0.0)

    init(bytesPerSecond: Int) { self.bytesPerSecond = bytesPerSecond }

    /// What passes in 2 ms. Connections take turns in pieces of this size.
    var pieceBytes: Int { max(bytesPerSecond / 500, 1) }

    /// Returns the time at which the bytes have passed.
    func enqueue(bytes: Int, at now: Double) -> Double {
        busyUntil.withLock {
            $0 = max($0, now) + Double(bytes) / Double(bytesPerSecond)
            return $0
        }
    }
}

/// One direction of one connection, on a thread of its own. It holds at most 128 MiB.
private struct DelayLine {
    private static let bufferBytes = 256 << 10
    private static let bufferLimit = 512

    private let source: CInt
    private let target: CInt
    private let delay: Double
    private let bottleneck: Bottleneck?
    private var pieces = Queue<(buffer: ByteStorage, count: Int, due: Double)>()
    /// The last one is reused first, since it may still be in the processor's cache.
    private var spare: [ByteStorage] = []
    /// Earliest time of the next read. Infinite once the source has ended.
    private var nextRead = 0.0

    init(from source: CInt, to target: CInt, delay: Double, _ bottleneck: Bottleneck?) {
        (self.source, self.target) = (source, target)
        (self.delay, self.bottleneck) = (delay, bottleneck)
    }

    /// Returns when the source has ended and all its bytes are sent.
    mutating func run() throws(BenchmarkFailed) {
        while nextRead.isFinite || !pieces.isEmpty {
            let now = monotonicSeconds()
            let reads = nextRead <= now && pieces.count < Self.bufferLimit
            let deadline = min(
                pieces.first?.due ?? .infinity, nextRead > now ? nextRead : .infinity)
            if !waitForReadable(reads ? [source] : [], seconds: deadline - now).isEmpty {
                receive()
            }
            try sendIfDue()
        }
        shutdown(target, CInt(SHUT_WR))
    }

    private mutating func receive() {
        let buffer = spare.popLast() ?? ByteStorage(capacity: Self.bufferBytes)
        let room = min(bottleneck?.pieceBytes ?? .max, Self.bufferBytes)
        // `room` fits the buffer, which no other piece uses.
        let count = unsafe recv(source, buffer.unsafeMutable.baseAddress, room, 0)
        guard count > 0 else {
            nextRead = .infinity
            return
        }
        let now = monotonicSeconds()
        let departure = bottleneck?.enqueue(bytes: count, at: now) ?? now
        nextRead = departure - Bottleneck.queueSeconds
        pieces.append((buffer, count, departure + delay))
    }

    /// Blocks while the target's socket is full, which in turn holds the source back.
    private mutating func sendIfDue() throws(BenchmarkFailed) {
        guard let piece = pieces.first, piece.due <= monotonicSeconds() else { return }
        // `receive` has filled that many bytes of the buffer.
        let sent = unsafe send(
            target, piece.buffer.unsafeMutable.baseAddress, piece.count, CInt(MSG_NOSIGNAL))
        guard sent == piece.count else { throw BenchmarkFailed("cannot send: \(lastError())") }
        _ = pieces.popFirst()
        spare.append(piece.buffer)
    }
}

internal import ApusClient
internal import ApusPrimitives
internal import Synchronization

/// Bounds the memory of bodies that have been parsed, which is many times their length. Callable from
/// any thread.
///
/// A request waits for its turn, in the order of arrival. Small requests have a queue of their own, so
/// that batches do not hold them up. One that needs more than its queue's limit runs alone there.
final class ParsingMemory: Sendable {
    /// Its memory is given back when this is released.
    final class Reservation: Sendable {
        private let release: @Sendable () -> Void
        fileprivate init(_ release: @escaping @Sendable () -> Void) { self.release = release }
        deinit { release() }
    }

    private struct Lane {
        let limit: Int
        var used = 0
        /// What has been admitted since the heap was last trimmed.
        var untrimmed = 0
        var waiting: [(cost: Int, turn: Promise<Void>)] = []
    }

    private static let smallCost = 1 << 20
    /// A caller who has waited longer has probably given up, and will send its records again.
    private static let waitMilliseconds: Int64 = 60_000

    private let lanes: Mutex<[Lane]>
    private let clock: any Clock

    init(limit: Int, clock: any Clock) {
        lanes = Mutex([Lane(limit: limit / 4), Lane(limit: limit - limit / 4)])
        self.clock = clock
    }

    var waitingCount: Int { lanes.withLock { $0[0].waiting.count + $0[1].waiting.count } }

    /// An estimate of the bytes that this JSON takes as values, records and their responses. It also
    /// counts the punctuation in strings, because a string may be a schema.
    static func cost(of json: Bytes) -> Int {
        var (cost, index) = (json.count * 4, 0)
        let (brace, bracket, comma) = (UInt8(ascii: "{"), UInt8(ascii: "["), UInt8(ascii: ","))
        // The memory is only read, inside the closure.
        unsafe json.withUnsafeBytes { bytes in
            while index < bytes.count {
                let byte = unsafe bytes[index]
                cost += byte == brace ? 512 : byte == bracket || byte == comma ? 64 : 0
                index += 1
            }
        }
        return cost
    }

    func reserve(_ cost: Int) async throws -> Reservation {
        let (lane, turn) = (cost <= Self.smallCost ? 0 : 1, Promise<Void>())
        let start = clock.monotonic()
        change(lane) { $0.waiting.append((cost, turn)) }
        let reservation = Reservation { [self] in
            change(lane) { lane in
                if let place = lane.waiting.firstIndex(where: { $0.turn === turn }) {
                    lane.waiting.remove(at: place)
                } else {
                    lane.used -= cost
                }
            }
        }
        try await turn.value
        guard clock.monotonic().milliseconds(since: start) < Self.waitMilliseconds else {
            throw RegistryError.busy
        }
        if lane == 1 { trimHeapIfDue(adding: cost) }
        return reservation
    }

    /// malloc keeps freed memory for the thread that took it, and each batch may run on another one.
    private func trimHeapIfDue(adding cost: Int) {
        let isDue = lanes.withLock { lanes in
            let sum = lanes[1].untrimmed + cost
            lanes[1].untrimmed = sum < lanes[1].limit ? sum : 0
            return sum >= lanes[1].limit
        }
        if isDue { PosixProcess.releaseStartData() }
    }

    /// Applies `body`, and then admits the requests that fit.
    private func change(_ index: Int, _ body: (inout Lane) -> Void) {
        let admitted = lanes.withLock { lanes in
            body(&lanes[index])
            var admitted: [Promise<Void>] = []
            while let next = lanes[index].waiting.first,
                lanes[index].used == 0 || lanes[index].used + next.cost <= lanes[index].limit
            {
                lanes[index].used += next.cost
                admitted.append(lanes[index].waiting.removeFirst().turn)
            }
            return admitted
        }
        for turn in admitted { turn.succeed() }
    }
}

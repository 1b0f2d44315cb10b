internal import ApusGroupsAndTransactions
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol
internal import Synchronization

/// Acquires records from the partitions of one share fetch.
struct ShareReading: Sendable {
    struct Source: Sendable {
        let partition: SessionPartition
        let driver: Result<SharePartitionDriver, Refusal>
    }

    let sources: [Source]
    let demand: ShareDemand
    let maxBytes: Int
    let minBytes: Int

    /// A response takes no more partitions once it has copied this many bytes of records into memory.
    private static let copyLimit = 1 << 20

    static let nothing = ShareReading(
        sources: [],
        demand: ShareDemand(member: "", maximumRecords: 0, isExact: true, batchSize: 0),
        maxBytes: 0, minBytes: 0)

    var drivers: [SharePartitionDriver] { sources.compactMap { try? $0.driver.get() } }

    /// Nothing is acquired for a fetch that goes on waiting, so `MinBytes` is checked beforehand.
    var hasMinBytes: Bool {
        if minBytes <= 1 { return true }
        var total = 0
        for driver in drivers {
            guard let count = driver.availableBytes(upTo: maxBytes) else { return true }
            total += count
        }
        return total >= minBytes
    }

    /// - Parameter acquiring: false reports only the errors that are known already.
    /// - Returns: one result for each source.
    func read(acquiring: Bool) -> [ShareResult] {
        var (demand, room, copied) = (demand, maxBytes, 0)
        let share = max(maxBytes / max(sources.count, 1), 1)
        return sources.map { source in
            var result = ShareResult(source.partition.key)
            do throws(Refusal) {
                let driver = try source.driver.get()
                guard acquiring, demand.maximumRecords > 0, room > 0, copied < Self.copyLimit else {
                    // Its start offset must not wait until a fetch has room.
                    driver.load()
                    return result
                }
                result.batches = try driver.acquire(
                    demand, maxBytes: min(share, room), longestBatch: room == maxBytes ? .max : room
                )
                guard let batches = result.batches else { return result }
                room -= batches.payload.count
                if case .bytes(let bytes) = batches.payload { copied += bytes.count }
                demand.maximumRecords -=
                    batches.loan.isAlone ? demand.maximumRecords : batches.loan.recordCount
                demand.hasOtherRecords = true
                driver.partition.noteSent(bytes: batches.payload.count, toFollower: false)
            } catch {
                result.fetchError = error
            }
            return result
        }
    }

    /// Whether to respond: there are records, or a new error, or nothing but errors.
    func isEnough(_ results: [ShareResult]) -> Bool {
        results.allSatisfy { $0.fetchError != nil }
            || zip(sources, results).contains { source, result in
                result.batches != nil
                    || result.fetchError.map { $0.code.rawValue != source.partition.reported }
                        == true
            }
    }

    /// The results that the client has to be told, which are noted as reported.
    func report(_ results: [ShareResult]) -> [ShareResult] {
        zip(sources, results).compactMap { source, result in
            let code = result.fetchError?.code.rawValue ?? 0
            let isChanged = source.partition.reported != code
            if isChanged { source.partition.reported = code }
            return isChanged || code != 0 || result.batches != nil ? result : nil
        }
    }
}

/// A share fetch that waits for records.
///
/// States: *waiting* (among the waiters of each partition, with a timer); *done*. Inputs: `wake` and `cancel` from
/// any thread; the deadline; the end of what the client sends. Effect: `respond`, once. All steps run on the
/// connection's loop, so a fetch never acquires records after its connection has closed.
final class ParkedShareFetch: PartitionWaiter, Sendable {
    private final class State {
        var timer: TimerToken?
        var isDone = false
    }

    private let reading: ShareReading
    /// nil for a request that only waits before it is refused.
    private let session: ShareSession?
    private let longPolls: LongPolls
    private let loop: any EventLoop
    private let respond: @Sendable ([ShareResult]) -> Void
    private let bound: LoopBound<State>
    private var state: State { bound.hotValue }
    private let isWoken = Atomic(false)

    init(
        _ reading: ShareReading, in session: ShareSession?, longPolls: LongPolls,
        on loop: any EventLoop, respond: @escaping @Sendable ([ShareResult]) -> Void
    ) {
        self.reading = reading
        self.session = session
        self.longPolls = longPolls
        self.loop = loop
        self.respond = respond
        bound = LoopBound(State(), on: loop)
    }

    /// On the loop.
    func park(_ call: Call<ShareFetchResponse>, until deadline: MonotonicTime) {
        for driver in reading.drivers { driver.waiters.add(self, mayDecline: reading.minBytes > 1) }
        state.timer = loop.schedule(at: deadline) { [self] in
            state.timer = nil
            finish(acquiring: true)
        }
        call.connection.whenEnding(call.slot, .longPoll) { [self] in finish(acquiring: false) }
        session?.park(self)
        // Records that arrived since the first attempt woke nobody.
        check()
    }

    /// Many calls before the loop comes around are one.
    func wake(at _: Int) {
        if isWoken.exchange(true, ordering: .acquiringAndReleasing) { return }
        loop.execute { [self] in
            _ = isWoken.exchange(false, ordering: .acquiringAndReleasing)
            check()
        }
    }

    /// Responds without records.
    func cancel() { loop.execute { [self] in finish(acquiring: false) } }

    private func check() {
        if state.isDone { return }
        if longPolls.haveEnded { return finish(acquiring: false) }
        guard session?.isOpen == true, reading.hasMinBytes else { return }
        let results = reading.read(acquiring: true)
        if reading.isEnough(results) { finish(with: results) }
    }

    private func finish(acquiring: Bool) {
        if state.isDone { return }
        finish(with: reading.read(acquiring: acquiring && session?.isOpen == true))
    }

    private func finish(with results: [ShareResult]) {
        state.isDone = true
        if let token = state.timer.take() { loop.cancel(token) }
        session?.unpark(self)
        for driver in reading.drivers { driver.waiters.remove(self) }
        respond(reading.report(results))
    }
}

import ApusMetadata
import ApusPrimitives
import ApusWireProtocol

@testable import ApusGroupsAndTransactions

/// A share partition with a log, a clock, and a share coordinator that responds when the test says so.
final class SharePartitionFixture {
    /// The result of an acknowledgement; nil while it waits.
    final class Outcome: Sendable {
        fileprivate let stored = Guarded<ErrorCode?>(nil)
        var code: ErrorCode? { stored.withLock { $0 } }
    }

    var machine: SharePartition
    var log: [BatchExtent]
    var stored: SharePartitionState
    private(set) var now = MonotonicTime(nanoseconds: 0)
    /// What `share.auto.offset.reset` resolves to.
    var resetOffset = Offset.zero
    /// The due times of the log's records, in milliseconds since the start.
    var due: [DueRecord] = []
    private(set) var scan: ClosedRange<Int64>?
    var readError: ErrorCode?
    private(set) var write: SharePartitionState?
    private(set) var writeCount = 0
    private(set) var letters: [SharePartition.Undeliverable]?
    private(set) var wakeCount = 0
    private var timer: MonotonicTime?

    init(
        _ batches: [ClosedRange<Int64>], start: Int64 = 0,
        stored ranges: [(ClosedRange<Int64>, DeliveryState, Int16)] = [],
        _ configure: (inout ShareGroupSettings) -> Void = { _ in }
    ) {
        var settings = ShareGroupSettings()
        configure(&settings)
        machine = SharePartition(leaderEpoch: .zero, settings: settings)
        log = batches.map { BatchExtent(first: Offset($0.lowerBound), last: Offset($0.upperBound)) }
        stored = SharePartitionState(
            stateEpoch: 1, leaderEpoch: .zero, startOffset: Offset(start),
            ranges: ranges.map {
                DeliveryRange(
                    first: Offset($0.lowerBound), last: Offset($0.upperBound), state: $1,
                    deliveryCount: $2)
            })
    }

    func step(_ input: (inout SharePartition) -> Void = { _ in }) {
        machine.wallTime = Timestamp(now.nanoseconds / 1_000_000)
        input(&machine)
        for effect in machine.takeEffects(at: now) {
            switch effect {
            case .read:
                let result = readError.map { Result.failure(Refusal($0, "")) } ?? .success(stored)
                step { $0.didRead(result, at: now) }
            case .chooseStart: step { $0.didChooseStart(resetOffset, at: now) }
            case .write(let change):
                precondition(write == nil, "two writes at a time")
                (write, writeCount) = (change, writeCount + 1)
            case .writeLetters(let ranges, _):
                precondition(letters == nil, "two batches of letters at a time")
                letters = ranges
            case .scan(let offsets, _):
                precondition(scan == nil, "two scans at a time")
                scan = offsets
            case .setTimer(let time): timer = min(timer ?? time, time)
            case .wake: wakeCount += 1
            case .respond(let replies, let refusal): for reply in replies { reply(refusal) }
            }
        }
    }

    func loan(
        to member: String = "a", _ count: Int = 500, isExact: Bool = false, batchSize: Int = 500
    ) -> ShareLoan {
        step { try? $0.prepareFetch(at: now) }
        var loan = ShareLoan()
        let demand = ShareDemand(
            member: member.exact, maximumRecords: count, isExact: isExact, batchSize: batchSize)
        step { loan = $0.acquire(from: log, dueRecords: due, demand, at: now) }
        return loan
    }

    /// The acquired ranges as "first-last×count".
    @discardableResult func fetch(
        by member: String = "a", _ count: Int = 500, isExact: Bool = false, batchSize: Int = 500
    ) -> [String] {
        loan(to: member, count, isExact: isExact, batchSize: batchSize).ranges.map {
            "\($0.first)-\($0.last)×\($0.deliveryCount)"
        }
    }

    @discardableResult func acknowledge(
        _ offsets: ClosedRange<Int64>, _ kinds: Acknowledgements.Kind..., by member: String = "a"
    ) -> Outcome {
        acknowledge(offsets, kinds, by: member)
    }

    func acknowledge(
        _ offsets: ClosedRange<Int64>, _ kinds: [Acknowledgements.Kind], by member: String
    ) -> Outcome {
        let outcome = Outcome()
        let reply: SharePartition.Reply = { refusal in
            outcome.stored.withLock { code in
                precondition(code == nil, "two responses")
                code = refusal?.code ?? .noError
            }
        }
        step { machine in
            do throws(Refusal) {
                var all = Acknowledgements(isRenewal: true)
                try all.add(
                    first: offsets.lowerBound, last: offsets.upperBound,
                    types: kinds.map(\.rawValue))
                try machine.acknowledge(all, by: member.exact, at: now, reply: reply)
            } catch {
                reply(error)
            }
        }
        return outcome
    }

    /// Ends the write that is under way. One that fails may have been committed.
    func finishWrite(_ error: ErrorCode? = nil, isCommitted: Bool = false) {
        guard let change = write.take() else { return }
        if error == nil || isCommitted { stored.merge(change) }
        step { $0.didWrite(error.map { Refusal($0, "") }, at: now) }
    }

    func finishWrites() { while write != nil { finishWrite() } }

    func finishLetters(failed: Bool = false) {
        guard let ranges = letters.take() else { return }
        step { $0.didWriteLetters(ranges, count: failed ? 0 : .max, at: now) }
    }

    /// Ends the scan that is under way, after so many offsets at most.
    func finishScan(reading count: Int64 = 1 << 40) {
        guard let offsets = scan.take() else { return }
        let end = min(offsets.upperBound, offsets.lowerBound + count - 1)
        let found = due.filter { offsets.contains($0.offset) && $0.offset <= end }
        step { $0.didScan(.success((found, end)), at: now) }
    }

    /// Ends all scans and writes that follow from each other.
    func settle() {
        while scan != nil || write != nil {
            finishScan()
            finishWrite()
        }
    }

    func wait(_ milliseconds: Int64) {
        now = now.adding(milliseconds: milliseconds)
        guard let time = timer, time <= now else { return }
        timer = nil
        step { $0.timerFired(at: now) }
    }

    /// What was under way is lost.
    func changeLeader() {
        machine = SharePartition(leaderEpoch: .zero, settings: machine.settings)
        (write, letters, timer) = (nil, nil, nil)
        scan = nil
    }

    /// As DescribeShareGroupOffsets computes it.
    var lag: Int64 {
        (log.last?.last.rawValue ?? -1) + 1 - stored.startOffset.rawValue
            - (held?.settledCount ?? Int64(stored.deliveryCompleteCount))
    }

    var held: HeldRecords? { stored.summary(at: machine.wallTime).held }
}

internal import ApusEventsState

/// What the callers of a `StateSeed` have done and seen.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class StateLedger: @unchecked Sendable {
    /// A write that may have to be submitted again, also by the next process.
    struct Write {
        /// In the history.
        let index: Int
        let change: RegisterChange
        let value: Int64
        let expected: Int64?
        var id: CommandID?
        var mayBeApplied = false
    }

    static let registerCount = 3

    let judge: Judge
    var milestones: [Milestone: Int] = [:]
    /// Whether an instance of the second version has been started.
    var hasSecondVersion = false
    private var operations: [RegisterHistory.Operation?] = []
    private var clock: Int64 = 0
    /// What has been seen last of each register, which a compare-and-set expects.
    private var lastSeen: [Int: Int64] = [:]
    private var leaseNumbers: Set<Int64> = []

    init(judge: Judge) { self.judge = judge }

    var history: RegisterHistory { RegisterHistory(operations: operations.compactMap(\.self)) }

    func tick() -> Int64 {
        clock += 1
        return clock
    }

    func read(_ value: Int64, of register: Int, since begin: Int64) {
        lastSeen[register] = value
        operations.append(.init(register: "\(register)", begin: begin, end: tick(), found: value))
    }

    /// Its outcome counts as unknown until `finish` or `withdraw`.
    func beginWrite(to register: Int, compares: Bool) -> Write {
        let value = tick()
        let expected = compares ? lastSeen[register] ?? 0 : nil
        operations.append(
            .init(register: "\(register)", begin: value, found: expected, wrote: value))
        return Write(
            index: operations.count - 1,
            change: .set(register: register, value: value, expected: expected), value: value,
            expected: expected)
    }

    func finish(_ write: Write, found: Int64) {
        operations[write.index]?.end = tick()
        operations[write.index]?.found = found
        if write.expected ?? found != found { operations[write.index]?.wrote = nil }
    }

    /// The library has said that it is never applied.
    func withdraw(_ write: Write) { operations[write.index] = nil }

    func granted(_ lease: Lease) {
        judge.require(
            leaseNumbers.insert(lease.number).inserted, "two leases have the number \(lease.number)"
        )
        milestones[.leases, default: 0] += 1
    }
}

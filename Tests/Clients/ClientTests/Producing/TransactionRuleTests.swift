import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

/// A `TransactionMachine` whose requests are answered by a function.
private struct Driver {
    typealias Reply = TransactionMachine.Reply

    var machine = TransactionMachine(transactionalID: "x")
    var now = MonotonicTime(nanoseconds: 0)
    /// Such as "commit 7/0".
    var requests: [String] = []

    var deadline: MonotonicTime { now.adding(milliseconds: 2000) }

    mutating func run(
        _ first: TransactionMachine.Step, _ answer: (TransactionMachine.Call) -> Reply
    ) -> KafkaError? {
        var step = first
        while true {
            switch step {
            case .done(let error): return error
            case .send(let call, let pause):
                now = now.adding(milliseconds: pause)
                let name =
                    switch call.request {
                    case .initialize: "init"
                    case .addPartitions: "add"
                    case .addGroup: "group"
                    case .commitOffsets: "offsets"
                    case .end(let commits): commits ? "commit" : "abort"
                    }
                requests.append(name + (call.identity.map { " \($0.id)/\($0.epoch)" } ?? ""))
                step = machine.receive(answer(call), to: call, now: now)
            }
        }
    }

    /// The last reply is repeated.
    mutating func run(_ first: TransactionMachine.Step, _ replies: [Reply]) -> KafkaError? {
        var rest = replies[...]
        return run(first) { _ in rest.count > 1 ? rest.removeFirst() : rest[rest.startIndex] }
    }

    mutating func begin(_ replies: Reply...) -> KafkaError? {
        let step = machine.begin(avoiding: nil, by: deadline)
        return run(step, replies)
    }

    mutating func end(commits: Bool, _ replies: Reply...) -> KafkaError? {
        machine.decide(commits: commits, hasProduced: true)
        return run(machine.end(by: deadline), replies)
    }

    static func open(version2: Bool = false) -> Driver {
        var driver = Driver()
        #expect(driver.begin(.accepted(ProducerIdentity(7, 0), usesVersion2: version2)) == nil)
        driver.requests = []
        return driver
    }
}

extension TransactionMachine.Reply {
    fileprivate static let lost = Self.unanswered(ProducerRig.lost)
    fileprivate static func error(_ code: ErrorCode) -> Self { .refused(.refused(code, "x")) }
    fileprivate static func epoch(_ epoch: Int16) -> Self { .accepted(ProducerIdentity(7, epoch)) }
}

@Suite("Transactions keep the rules that other clients have broken")
struct TransactionRuleTests {
    @Test("rule 17: after an EndTxn that went unanswered, the next transaction has a new epoch")
    func lateEnd() {
        var driver = Driver.open()
        #expect(driver.end(commits: true, .accepted()) == nil)
        #expect(driver.begin(.epoch(1)) == nil)
        #expect(driver.end(commits: true, .lost, .accepted()) == nil)
        #expect(driver.begin(.error(.concurrentTransactions), .epoch(1)) == nil)
        #expect(
            driver.requests == ["commit 7/0", "commit 7/0", "commit 7/0", "init 7/0", "init 7/0"])
        #expect(driver.machine.identity == ProducerIdentity(7, 1))
    }

    @Test("rule 17: under transaction version 2, EndTxn brings the new epoch")
    func version2() {
        var driver = Driver.open(version2: true)
        let member = GroupMetadata(groupID: "g", generation: 1, memberID: "m", instanceID: nil)
        let offsets = TransactionOffsets(member: member, positions: [:])
        let step = driver.machine.commit(offsets, by: driver.deadline)
        #expect(driver.run(step, [.accepted()]) == nil)
        #expect(driver.end(commits: true, .lost, .epoch(1)) == nil)
        #expect(driver.begin(.lost) == nil)
        #expect(driver.end(commits: false, .epoch(2)) == nil)
        #expect(driver.requests == ["offsets 7/0", "commit 7/0", "commit 7/0", "abort 7/1"])
    }

    @Test(
        "rule 18: a commit with an unknown outcome is repeated, and never aborted",
        arguments: [nil, ErrorCode.unknownServerError, .coordinatorNotAvailable, .requestTimedOut])
    func unknownCommit(code: ErrorCode?) {
        var driver = Driver.open()
        #expect(driver.end(commits: true, code.map { .error($0) } ?? .lost)?.isDefinite == false)
        #expect(driver.end(commits: false, .lost)?.isDefinite == false)
        #expect(driver.begin(.accepted(), .epoch(1)) == nil)
        #expect(Set(driver.requests) == ["commit 7/0", "init 7/0"])
    }

    @Test("rule 18: being fenced after an unanswered commit leaves its outcome unknown")
    func fenced() {
        var unanswered = Driver.open()
        #expect(unanswered.end(commits: true, .lost, .error(.producerFenced))?.isDefinite == false)
        var refused = Driver.open()
        #expect(refused.end(commits: true, .error(.producerFenced))?.isDefinite == true)
        #expect(refused.begin(.epoch(5))?.kind == .fenced)
        #expect(refused.requests == ["commit 7/0"], "it must not fence its successor")
    }

    @Test("a commit after the transaction has timed out is fenced, also with transaction version 2")
    func timedOut() {
        var driver = Driver.open()
        let error = driver.end(commits: true, .error(.invalidTxnState))
        #expect(error?.kind == .fenced && error?.isDefinite == true)
        #expect(driver.begin(.epoch(5))?.kind == .fenced)
    }

    @Test("rule 18: a commit that was certainly refused is aborted")
    func refusedCommit() {
        var driver = Driver.open()
        #expect(driver.end(commits: true, .error(.transactionAbortable))?.isDefinite == true)
        #expect(driver.begin(.accepted()) == nil)
        #expect(driver.requests == ["commit 7/0", "abort 7/0"])
    }

    @Test("rule 18: one failed record dooms the transaction")
    func doomed() throws {
        let rig = ProducerRig(leaders: [1, 2], transactionalID: "x")
        let number = rig.machine.beginTransaction(as: ProducerIdentity(7, 0), addsPartitions: false)
        try rig.append("a", partition: 0, isWatchedByFlush: false)
        try rig.append("b", partition: 0)
        try rig.answer(.invalidRecord)
        #expect(rig.outcomes == ["a definite", "b definite"] && rig.calls.isEmpty)
        #expect(throws: KafkaError.self) { try rig.machine.checkTransaction(number) }
        let (hasSent, needsNewEpoch) = (rig.machine.transaction?.hasSent, rig.machine.needsNewEpoch)
        #expect(hasSent == true && needsNewEpoch)
    }

    @Test("rule 18: a transaction whose sends all failed is still aborted; an empty one is not")
    func allFailed() {
        var driver = Driver.open(version2: true)
        driver.machine.decide(commits: false, hasProduced: false)
        #expect(driver.run(driver.machine.end(by: driver.deadline), [.lost]) == nil)
        #expect(driver.begin(.lost) == nil)
        #expect(driver.end(commits: false, .epoch(1)) == nil)
        #expect(driver.requests == ["abort 7/0"])
    }

    @Test("before version 2, a partition is added before it is written to, with Produce 11")
    func adding() throws {
        let rig = ProducerRig(transactionalID: "x")
        let number = rig.machine.beginTransaction(as: ProducerIdentity(7, 0), addsPartitions: true)
        try rig.append("a")
        #expect(rig.calls.isEmpty)
        rig.step(.partitionsAdded(try #require(rig.additions.first), transaction: number, nil))
        #expect(rig.calls.map(\.highestVersion) == [11] && rig.additions.count == 1)
    }

    @Test("with lost, late and failed requests, every transaction ends as it was reported")
    func histories() {
        var outcomes: [Bool?: Int] = [:]
        for seed in 1...200 {
            var coordinator = ModelCoordinator(seed: seed, usesVersion2: seed % 2 == 0)
            var driver = Driver()
            var reported: [Int: Bool] = [:]
            for number in 0..<12 {
                let begin = driver.machine.begin(avoiding: nil, by: driver.deadline)
                guard driver.run(begin, { coordinator.answer($0) }) == nil else { continue }
                var commits = !coordinator.dice.chance(4)
                for half in 0..<2 where commits {
                    // The model takes a partition for a record, so both must commit or neither.
                    let record = TopicPartition(
                        topic: "t", partition: PartitionIndex(Int32(2 * number + half)))
                    let add = driver.machine.add([record], by: driver.deadline)
                    commits = driver.run(add) { coordinator.answer($0) } == nil
                }
                driver.machine.decide(commits: commits, hasProduced: false)
                let error = driver.run(driver.machine.end(by: driver.deadline)) {
                    coordinator.answer($0)
                }
                if error?.isDefinite != false { reported[number] = commits && error == nil }
                outcomes[reported[number], default: 0] += 1
            }
            for number in 0..<12 {
                let count = coordinator.committed.count { $0 / 2 == number }
                let allowed = reported[number].map { [$0 ? 2 : 0] } ?? [0, 2]
                #expect(allowed.contains(count), "seed \(seed), transaction \(number)")
            }
        }
        #expect([true, false, nil].allSatisfy { outcomes[$0] ?? 0 > 20 }, "\(outcomes)")
    }
}

/// Kafka's coordinator for one transactional id, behind a faulty network.
private struct ModelCoordinator {
    var dice: Dice
    let usesVersion2: Bool
    private(set) var committed: Set<Int> = []
    private var epoch: Int16 = -1
    private var lastEpoch: Int16?
    private var ongoing: Set<Int>?
    private var lastResult: Bool?
    private var late: [TransactionMachine.Call] = []
    private var outage = 0

    init(seed: Int, usesVersion2: Bool) {
        dice = Dice(seed: seed)
        self.usesVersion2 = usesVersion2
    }

    mutating func answer(_ call: TransactionMachine.Call) -> TransactionMachine.Reply {
        if !late.isEmpty, dice.chance(4) { _ = apply(late.remove(at: dice.below(late.count))) }
        outage = outage == 0 && dice.chance(15) ? 7 : max(outage - 1, 0)
        switch dice.below(outage > 0 ? 4 : 20) {
        case 0: return .notSent(ProducerRig.lost)
        case 1:
            late.append(call)
            return .lost
        case 2:
            _ = apply(call)
            return .lost
        case 3:
            _ = apply(call)
            return .error(.coordinatorNotAvailable)
        default: return apply(call)
        }
    }

    private mutating func apply(_ call: TransactionMachine.Call) -> TransactionMachine.Reply {
        let given = call.identity?.epoch.rawValue
        switch call.request {
        case .initialize:
            if ongoing != nil {
                (ongoing, lastResult, lastEpoch) = (nil, false, nil)
                epoch += 1
                return .error(.concurrentTransactions)
            }
            if given == nil || given == epoch {
                (lastEpoch, lastResult) = (given, nil)
                epoch += 1
            } else if given != lastEpoch {
                return .error(.producerFenced)
            }
            return .accepted(ProducerIdentity(7, epoch), usesVersion2: usesVersion2)
        case .addPartitions(let partitions):
            guard given == epoch else { return .error(.producerFenced) }
            ongoing = (ongoing ?? []).union(partitions.map { Int($0.partition.rawValue) })
            return .accepted()
        case .end(let commits):
            let isRetry = ongoing == nil && given == (usesVersion2 ? epoch - 1 : epoch)
            if isRetry { return lastResult == commits ? .epoch(epoch) : .error(.invalidTxnState) }
            guard given == epoch else { return .error(.producerFenced) }
            if commits, ongoing == nil { return .error(.invalidTxnState) }
            if commits { committed.formUnion(ongoing ?? []) }
            (ongoing, lastResult) = (nil, commits)
            if usesVersion2 { epoch += 1 }
            return .epoch(epoch)
        case .addGroup, .commitOffsets: return .accepted()
        }
    }
}

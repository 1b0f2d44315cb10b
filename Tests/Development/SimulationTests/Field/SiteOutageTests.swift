import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

/// Each scenario passes with the shipping code, and fails if the server lacks one of its guards.
@Suite(
    "Power cuts of the whole site, unclean elections and planned changes of leader", .needsOptimiser
)
struct SiteOutageTests {
    private static let synced = [("acknowledge.after.flush", "true")]

    @Test("a transaction that its coordinator has lost is aborted, and its producer is fenced")
    func forgottenTransaction() throws { try forgetTransaction(.none) }

    @Test(
        "two of three nodes bring back a synced topic, its group's offset and its open transaction")
    func twoOfThree() throws { try returnWithTwo(.none) }

    @Test("they do so too after a second power cut, just as they have registered")
    func twoPowerCuts() throws { try returnWithTwo(.none, cutsAgain: true) }

    @Test(
        "a group that has passed lost records gets all that are written after an unclean election")
    func laterRecords() throws { try passLostRecords(.none) }

    @Test("a reader of a synced topic gets only what is on the leader's disk")
    func syncedReads() throws { try readAtOnce(.none) }

    @Test(
        "a lost abort marker neither holds readers up nor lets the next commit adopt the record",
        arguments: [false, true])
    func uncleanElection(producerGoesOn: Bool) throws {
        try loseMarker(.none, producerGoesOn: producerGoesOn)
    }

    @Test(
        "a planned change of leader loses no record of acks=1",
        arguments: HandoverCheck.Change.allCases)
    func plannedChange(_ change: HandoverCheck.Change) throws { try handOver(.none, by: change) }

    @Test(
        "a planned change of leader beside a slow or lagging follower loses and repeats no record",
        arguments: [
            (HandoverCheck.Change.stop, HandoverCheck.Handicap.slowDisk), (.election, .slowDisk),
            (.replacement, .slowDisk), (.stop, .lag), (.election, .lag),
        ])
    func hinderedChange(_ change: HandoverCheck.Change, _ handicap: HandoverCheck.Handicap) throws {
        try handOver(.none, by: change, handicap: handicap, times: 3)
    }

    @Test("writes that were held for an election that does not come keep their order")
    func refusedElection() throws {
        let field = try ClusterField(settings: Self.synced)
        try field.insist(field.records(0..<1))
        let (leader, partition) = (try field.leader(), try field.partition())
        var held = HoldWritesRequest.HeldPartition()
        held.topicId = try #require(field.scene.nodes.image?.topic(named: ClusterField.topicName))
            .id
        held.leaderEpoch = partition.leaderEpoch.rawValue
        held.successorId = leader % 3 + 1
        let hold = HoldWritesRequest.with { $0.partitions = [held] }
        #expect(try field.call(leader, hold, version: 0)?.lagging == [])
        let start = field.scene.agenda.now
        for number: Int32 in 1...3 {
            var request = ProduceRequest(
                try field.records(number..<number + 1), to: ClusterField.topicName)
            (request.acks, request.timeoutMs) = (-1, 10_000)
            field.send(request, to: leader, version: 9)
        }
        let last = try field.produce(field.records(4..<5), to: leader, timeout: 10_000)
        #expect(last?.code == .noError && last?.offset == 4)
        #expect(field.scene.agenda.now.milliseconds(since: start) > 1000)
        try field.requireRecords(0..<5)
    }

    @Test(
        "a server without one of the guards is found out",
        arguments: Sabotage.allCases.filter {
            $0.isSwitch && $0.isCompiledIn
                && ![.rankWithoutNote, .gapAfterPowerCut, .gapBeforeRecord].contains($0)
        })
    func sabotage(_ sabotage: Sabotage) {
        func expect(_ symptom: String, _ scenario: (Sabotage) throws -> Void) {
            let violation = #expect(throws: Violation.self) { try scenario(sabotage) }
            #expect(violation?.description.contains(symptom) == true)
        }
        switch sabotage {
        case .unfencedAfterLoss:
            expect("the producer is fenced", forgetTransaction)
            expect("the records are") { try loseMarker($0, producerGoesOn: true) }
        case .hangingTransactionsStay: expect("the records are", forgetTransaction)
        case .unsyncedCoordinators: expect("coordinator") { try returnWithTwo($0) }
        case .offsetsUsedAgain: expect("the records are", passLostRecords)
        case .shownBeforeSync: expect("is on disk", readAtOnce)
        case .holdForSuccessorOnly:
            expect("is there twice") {
                try handOver($0, by: .stop, handicap: .slowDisk, times: 20)
            }
        default:
            for change in HandoverCheck.Change.allCases {
                expect("handover-0") { try handOver($0, by: change, times: 20) }
            }
        }
    }

    // MARK: Scenarios

    private func require(_ holds: Bool, _ what: String) throws {
        if !holds { throw Violation("not so: \(what)") }
    }

    private func cutPower(_ field: ClusterField, starting ids: [Int32] = [1, 2, 3]) throws {
        for node in field.scene.nodes { node.losePower(.nothing) }
        try field.start(ids)
    }

    private func forgetTransaction(_ sabotage: Sabotage) throws {
        let field = try ClusterField(overrides: FieldTransactor.settings, sabotage: sabotage)
        let old = try FieldTransactor(field)
        try require(old.write(0) && old.end(commit: true), "the first transaction commits")
        try field.scene.pass(milliseconds: 500)
        field.scene.writeBack(FieldTransactor.stateLog)
        try require(old.write(1), "the second one begins")
        field.scene.writeBack("\(ClusterField.partition)")
        try cutPower(field)
        try require(!old.addPartition(), "the producer is fenced")
        try field.insist(field.records(2..<3))
        try field.requireRecords([0, 2], isCommitted: true)
        let new = try FieldTransactor(field)
        try require(new.producer.id != old.producer.id, "the next instance has another id")
        try require(new.write(3) && new.end(commit: true), "it commits")
        try field.requireRecords([0, 2, 3], isCommitted: true)
    }

    private func returnWithTwo(_ sabotage: Sabotage, cutsAgain: Bool = false) throws {
        let field = try ClusterField(
            settings: Self.synced, overrides: FieldTransactor.settings, sabotage: sabotage)
        let transactor = try FieldTransactor(field)
        try require(
            transactor.write(0) && transactor.end(commit: true), "the first transaction commits")
        try field.until("an offset is committed") {
            try field.commit(1, at: field.coordinator()) == .noError
        }
        // New logs are listed as synced in the background. Until then, an election waits for all replicas.
        try field.until("the offsets' log is listed on every disk") {
            field.scene.nodes.allSatisfy {
                let list = $0.content.after(.nothing).content("/data/apus-synced") ?? []
                return String(decoding: list, as: UTF8.self).contains(CoordinatorTopic.offsets)
            }
        }
        try require(transactor.write(1), "the second one begins")
        if cutsAgain {
            func life(_ id: Int32) -> UUID128? {
                field.scene.nodes.image?.broker(BrokerID(id))?.incarnationID
            }
            let former = [life(1), life(2), nil]
            try cutPower(field, starting: [])
            for id: Int32 in [1, 2] { field.node(id).start() }
            try field.scene.within(ClusterField.patience, "both are registered") {
                !former.contains(life(1)) && !former.contains(life(2))
            }
        }
        try cutPower(field, starting: [1, 2])
        try field.until("the coordinator has the offset") {
            try field.committed(at: field.coordinator())?.offset == 1
        }
        try require(transactor.end(commit: true), "its coordinator commits the second transaction")
        try field.requireRecords([0, 1], isCommitted: true)
        try require(field.insist(field.records(2..<3)) == 4, "the log has no gap")
    }

    private func passLostRecords(_ sabotage: Sabotage) throws {
        let field = try ClusterField(
            of: 5,
            settings: [("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")],
            sabotage: sabotage)
        field.node(3).kill()
        try field.until("3 is out") { try field.partition().isr.count == 2 }
        try field.insist(field.records(0..<10))
        for id: Int32 in [4, 5] { field.node(id).kill() }
        try field.start([3])
        try field.until("3 leads") { try field.partition().leader.rawValue == 3 }
        try field.start([4, 5])
        try field.insist(field.records(10..<25))
        try field.requireRecords(10..<25, from: 10)
        try field.requireEqualReplicas()
    }

    private func readAtOnce(_ sabotage: Sabotage) throws {
        let field = try ClusterField(settings: Self.synced, sabotage: sabotage)
        let leader = try field.leader()
        let writer = Caller(field.scene, to: field.node(leader))
        writer.start()
        defer { writer.stop() }
        try field.insist(field.records(0..<1))
        for number: Int32 in 1..<30 {
            var request = ProduceRequest(
                try field.records(number..<number + 1), to: ClusterField.topicName)
            request.acks = 0
            writer.tell(request, version: 9)
            let found = try field.read(from: Int64(number), at: leader, waiting: 5000)
            try require(found?.numbers == [number], "record \(number) is read")
            let log = StoredLog(
                of: "\(ClusterField.partition)", on: field.node(leader).content.after(.nothing))
            try require(log.end > number, "record \(number) is on disk")
        }
    }

    /// Broker 3 has the record of an aborted transaction and lacks its marker. Then it is the only replica left.
    private func loseMarker(_ sabotage: Sabotage, producerGoesOn: Bool) throws {
        let field = try ClusterField(
            of: 5,
            settings: [("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")],
            overrides: FieldTransactor.settings + ["transaction.state.log.replication.factor=5"],
            sabotage: sabotage)
        let transactor = try FieldTransactor(field)
        try require(transactor.write(0), "the first transaction begins")
        field.node(3).kill()
        try field.until("3 is out") { try field.partition().isr.count == 2 }
        try require(transactor.end(commit: false), "it is aborted")
        try field.scene.pass(milliseconds: 1000)
        for id: Int32 in [4, 5] { field.node(id).kill() }
        try field.start([3])
        try field.until("3 leads") { try field.partition().leader.rawValue == 3 }
        let hasCommitted = try producerGoesOn && transactor.write(1) && transactor.end(commit: true)
        if producerGoesOn, !hasCommitted { _ = try FieldTransactor(field) }
        try field.insist(field.records(2..<3))
        try field.requireRecords(hasCommitted ? [1, 2] : [2], isCommitted: true)
    }

    private func handOver(
        _ sabotage: Sabotage, by change: HandoverCheck.Change,
        handicap: HandoverCheck.Handicap = .nothing, times: UInt64 = 2
    )
        throws
    {
        for seed in 1...times {
            // The leader must not remove a lagging follower by itself before the hold is over.
            let overrides = handicap == .lag ? ["replica.lag.time.max.ms=30000"] : []
            let field = try ClusterField(seed: seed, overrides: overrides, sabotage: sabotage)
            try HandoverCheck(
                change, handicap: handicap, isFlushed: handicap != .nothing, in: field.scene,
                seed: seed
            ).run()
        }
    }
}

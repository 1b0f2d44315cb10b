import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("Expiry and time-outs when one clock is wrong", .needsOptimiser)
struct WrongClockExpiryTests {
    private static let month: Int64 = 30 * 86_400_000

    private func cluster(_ settings: [(String, String)] = []) throws -> ClusterField {
        try ClusterField(
            settings: settings,
            overrides: [
                "log.retention.check.interval.ms=1000", "offsets.retention.check.interval.ms=500",
                "offsets.retention.minutes=10080",
                "log.cleaner.backoff.ms=500", "transaction.state.log.num.partitions=1",
                "transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
                "transaction.remove.expired.transaction.cleanup.interval.ms=500",
            ])
    }

    /// The node's clock is wrong while `work` runs and for a while after. Then it is corrected.
    private func skewing(
        _ id: Int32, of field: ClusterField, by lead: Int64, _ work: () throws -> Void
    ) throws {
        field.node(id).setClock(aheadBy: lead)
        try work()
        try field.scene.pass(milliseconds: 2200)
        field.node(id).setClock(aheadBy: 0)
        try field.scene.pass(milliseconds: 1200)
    }

    @Test(
        "a coordinator's clock expires no fresh offset, then or later", arguments: [month, -month])
    func offsets(lead: Int64) throws {
        let field = try cluster()
        let id = try field.coordinator()
        func commit() throws {
            try field.until("it commits") { try field.commit(7, at: id) == .noError }
        }
        try commit()
        try skewing(id, of: field, by: lead) { if lead < 0 { try commit() } }
        #expect(try field.committed(at: id)?.offset == 7)
    }

    @Test(
        "a node that starts with its clock ahead, and takes over from a stopped one, expires no offset"
    )
    func wrongAtStart() throws {
        let field = try cluster()
        let old = try field.coordinator()
        try field.until("it commits") { try field.commit(7, at: old) == .noError }
        let offsets = TopicPartition(topic: "__consumer_offsets", partition: PartitionIndex(0))
        var image: PartitionImage? { field.scene.nodes.image?.partition(offsets) }
        let heir = try #require(image?.replicas.first { $0.rawValue != old }).rawValue
        field.node(heir).kill()
        try field.until("it is out of sync") { image?.isr.count == 2 }
        field.node(heir).setClock(aheadBy: Self.month)
        try field.start([heir])
        try field.until("it is in sync") { image?.isr.count == 3 }
        field.node(old).kill()
        #expect(try field.coordinator(after: old) == heir)
        try field.until("it has loaded") { try field.committed(at: heir)?.code == .noError }
        try field.scene.pass(milliseconds: 1500)
        #expect(try field.committed(at: heir)?.offset == 7)
    }

    @Test("a clock that is ahead compacts nothing within min.compaction.lag.ms")
    func compaction() throws {
        let field = try cluster([
            ("cleanup.policy", "compact"), ("min.compaction.lag.ms", "\(Self.month / 4)"),
            ("segment.ms", "100"),
        ])
        for number: Int32 in 0..<3 {
            var builder = RecordBatchBuilder()
            builder.append(
                timestamp: field.scene.agenda.clock.wall(), key: Bytes("key"),
                value: RecordMark(producer: 0, number: number).encoded(padding: 0))
            try field.insist(try builder.build())
            try field.scene.pass(milliseconds: 200)
        }
        let leader = try field.leader()
        try skewing(leader, of: field, by: Self.month) {}
        var numbers: Set<Int32> = []
        for offset: Int64 in 0..<3 {
            numbers.formUnion(try field.read(from: offset, at: leader)?.numbers ?? [])
        }
        #expect(numbers == [0, 1, 2])
    }

    @Test("a leader whose clock is behind stamps no record so that it expires at once")
    func appendTime() throws {
        let field = try cluster([
            ("message.timestamp.type", "LogAppendTime"), ("retention.ms", "\(Self.month / 4)"),
        ])
        let leader = try field.leader()
        try skewing(leader, of: field, by: -Self.month) {
            try field.insist(try field.records(0..<3))
        }
        #expect(try field.read(at: leader)?.numbers == [0, 1, 2])
    }

    @Test(
        "a transaction ends at its time-out, whatever its coordinator's clock says",
        arguments: [month, -month])
    func transaction(lead: Int64) throws {
        let field = try cluster()
        var find = FindCoordinatorRequest()
        (find.key, find.keyType) = ("t", 1)
        var begin = InitProducerIdRequest()
        (begin.transactionalId, begin.transactionTimeoutMs) = ("t", 3000)
        var add = AddOffsetsToTxnRequest()
        var id: Int32 = -1
        _ = try field.coordinator()
        try field.until("a transaction begins") {
            guard let found = try field.call(1, find, version: 3), found.errorCode == 0,
                let producer = try field.call(found.nodeId, begin, version: 4),
                producer.errorCode == 0
            else { return false }
            (id, add.transactionalId, add.groupId) = (found.nodeId, "t", "group")
            (add.producerId, add.producerEpoch) = (producer.producerId, producer.producerEpoch)
            return try field.call(id, add, version: 3)?.errorCode == 0
        }
        func state(after milliseconds: Int64) throws -> String? {
            try field.scene.pass(milliseconds: milliseconds)
            var request = DescribeTransactionsRequest()
            request.transactionalIds = ["t"]
            return try field.call(id, request, version: 0)?.transactionStates.first?
                .transactionState
        }
        field.node(id).setClock(aheadBy: lead)
        #expect(try state(after: 2500) == "Ongoing")
        #expect(try state(after: 2000) == "CompleteAbort")
    }
}

import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("Consumer groups behave and are stored as in Kafka 4.3")
struct KafkaConsumerGroupTests {
    @Test("the offsets log that Kafka wrote loads, and its records encode to the same bytes")
    func kafkaLog() throws {
        let file = "../kafka-4.3/data/__consumer_offsets-0/00000000000000000000.log"
        let served = try KafkaDirectories.batches(of: file).flatMap(\.records).filter { entry in
            guard let key = entry.key, let record = try GroupRecord(key: key, value: entry.value)
            else { return false }
            let encoded = GroupRecordCodec.encode(record)
            #expect(encoded.key == key && encoded.value == entry.value)
            return true
        }
        let world = try ConsumerScenario(topics: [])
        try world.groups.load(served)
        let audit = try world.describe("audit")
        // Member type 1 is the consumer protocol, 0 the classic one.
        #expect(audit.members.map(\.memberType) == [1])
        #expect(try world.groups.describe("billing").members.count == 1)
    }

    @Test("a member that is not classic has a null tag, and an absent tag reads the same")
    func nullTag() throws {
        var writer = ByteWriter()
        ConsumerGroupMemberMetadataValue().encode(into: &writer, version: 0)
        let bytes = writer.finish().array
        #expect(bytes.suffix(4) == [1, 0, 1, 0], "one tagged field: tag 0, size 1, null")
        for stored in [bytes, bytes.dropLast(4) + [0]] {
            var reader = ByteReader(Bytes(stored))
            let value = try ConsumerGroupMemberMetadataValue(from: &reader, version: 0)
            #expect(value.classicMemberMetadata == nil)
        }
    }

    @Test("a fenced member joins again at once with its id", arguments: [nil, "instance"])
    func rejoin(instance: String?) throws {
        let world = try ConsumerScenario()
        var clients = [world.consumer("a") { $0.instance = instance }, world.consumer("b")]
        try world.settle(&clients)
        let owned = clients[0].owned
        clients[0].drop()
        #expect(try clients[0].heartbeat(world).errorCode == 0)
        #expect(clients[0].owned == owned && clients[0].epoch == clients[1].epoch)
    }

    @Test(
        "an earlier member epoch commits only partitions that the member has held since",
        arguments: [false, true])
    func earlierEpoch(isRestarted: Bool) throws {
        let world = try ConsumerScenario()
        var clients = ["a", "b"].map { world.consumer($0) }
        try world.settle(&clients)
        let (old, topic) = (clients[0].epoch, world.id(of: "t"))
        let kept = try #require(clients[0].owned[topic]?.min())
        let gained = try #require(clients[1].owned[topic]?.min())
        _ = try clients[1].leave(world)
        clients.removeLast()
        try world.settle(&clients)
        try #require(clients[0].epoch > old && clients[0].count == 6)
        if isRestarted { try world.restart() }
        func commit(_ partitions: Int32..., at epoch: Int32) throws -> Set<Int16> {
            Set(
                try world.groups.commit(
                    partitions.map { ("t", $0, 5) }, member: "a", generation: epoch))
        }
        let stale: Set = [ErrorCode.staleMemberEpoch.rawValue]
        #expect(try commit(kept, at: old) == [0])
        #expect(try commit(gained, at: old) == stale)
        #expect(try commit(kept, gained, at: old) == stale)
        #expect(try commit(kept, at: 0) == stale)
        #expect(try commit(kept, at: clients[0].epoch + 1) == stale)
    }

    @Test("an earlier member epoch cannot commit a partition that left the member and came back")
    func partitionCameBack() throws {
        let world = try ConsumerScenario()
        var clients = [world.consumer("a")]
        try world.settle(&clients)
        let old = clients[0].epoch
        clients.append(world.consumer("b"))
        try world.settle(&clients)
        let moved = try #require(clients[1].owned[world.id(of: "t")]?.min())
        let stale = [ErrorCode.staleMemberEpoch.rawValue]
        #expect(try world.groups.commit([("t", moved, 5)], member: "a", generation: old) == stale)
        _ = try clients[1].leave(world)
        clients.removeLast()
        try world.settle(&clients)
        #expect(try world.groups.commit([("t", moved, 5)], member: "a", generation: old) == stale)
    }
}

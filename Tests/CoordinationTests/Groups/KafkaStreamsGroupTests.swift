import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

@Suite("Streams groups behave and are stored as in Kafka 4.3")
struct KafkaStreamsGroupTests {
    private func lines(of file: String) throws -> [[String]] {
        let path = "\(KafkaDirectories.golden)/kafka-4.3-streams/\(file)"
        let text = String(
            decoding: try PosixFileSystem().readAll(path, limit: 1 << 20).array, as: UTF8.self)
        return text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
    }

    @Test("the heartbeats of Kafka Streams get the epochs, statuses and tasks that Kafka gave")
    func heartbeats() throws {
        let world = try ConsumerScenario(topics: [("in", 4)]) { $0.streams.standbys = 1 }
        var (ours, theirs) = ([String: Tasks](), [String: Tasks]())
        var missing: [CreateTopicsRequest.CreatableTopic] = []
        var differences: [Int] = []
        for (number, line) in try lines(of: "heartbeats.txt").enumerated() {
            let request = try StreamsRequest(Bytes(hex: line[1]), version: 0)
            let expected = try StreamsGroupHeartbeatResponse(Bytes(hex: line[2]), version: 0)
            let statuses = expected.status?.map(\.statusCode)
            for topic in missing where statuses?.contains(3) == false {
                try world.create(topic.name, topic.numPartitions)
            }
            world.pass(milliseconds: try #require(Int64(line[0])) - world.groups.time)
            let answer = try world.send(request)
            missing = answer.missingTopics
            #expect(
                answer.response.errorCode == 0
                    && answer.response.memberEpoch == expected.memberEpoch)
            #expect(answer.response.status?.map(\.statusCode) == statuses)
            let member = request.memberId
            (ours[member], theirs[member]) = (
                tasks(answer.response) ?? ours[member], tasks(expected) ?? theirs[member]
            )
            if ours[member] != theirs[member] { differences.append(number) }
        }
        // Kafka takes one heartbeat more to give a member a task that it has just closed in another role.
        #expect(differences == [8, 18])
        #expect(try world.listed() == ["app streams Empty"])
    }

    private func tasks(_ response: StreamsGroupHeartbeatResponse) -> Tasks? {
        response.activeTasks.map {
            Tasks(active: $0, standby: response.standbyTasks ?? [], warmup: [])
        }
    }

    @Test("Kafka's records load, and the group writes each of them with the same bytes")
    func records() throws {
        let log = try lines(of: "records.txt").map { line in
            EncodedRecord(
                key: try Bytes(hex: line[0]),
                value: try line.dropFirst().first.map { try Bytes(hex: $0) })
        }
        let world = try ConsumerScenario(topics: [])
        var states: [String] = []
        for (index, record) in log.enumerated() {
            try world.groups.load(encoded: Array(log[...index]))
            let group = try #require(world.groups.shard.groups["app"])
            if states.last != group.stateName { states.append(group.stateName) }
            // The time of an assignment, in type 20, is not kept.
            guard record.value != nil, record.key.array[1] != 20 else { continue }
            let own = group.records.map { GroupRecordCodec.encode($0) }.first {
                $0.key == record.key
            }
            #expect(own?.value?.array == record.value?.array, "record \(index)")
        }
        #expect(states.first == "NotReady" && states.last == "Empty")
        #expect(states.count { $0 == "Stable" } >= 3)
    }
}

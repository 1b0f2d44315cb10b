import ApusEventsNode
import ApusTestSupport
import Testing

@Suite(
    "A table throws only while a key's newest record is undecodable", SharedBackends(),
    .timeLimit(.minutes(5)))
struct UndecodableTableTests {
    @Test("a value that is replaced or deleted", arguments: Backend.allCases)
    func value(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (topic, log) = (try await rig.topic("a"), rig.log)
        try await log.append(1, key: "a", to: topic)
        let table = try await log.table(topic)
        for key in ["a", "b"] { try await log.append("text", key: key, to: raw(topic.name)) }
        try await log.append(3, key: "c", to: topic)
        for _ in 0..<2 {
            let error = await expect(.decodingFailed) { try await table.catchUp() }
            #expect(error?.message.contains("offset 1 ") == true)
        }
        #expect(table.all == ["a": 1, "c": 3])
        try await log.append(2, key: "a", to: topic)
        let error = await expect(.decodingFailed) { _ = try await log.table(topic) }
        #expect(error?.message.contains("offset 2 ") == true)
        try await log.append(nil, key: "b", to: raw(topic.name))
        try await table.catchUp()
        #expect(table.all == ["a": 2, "c": 3])
        #expect(try await log.table(topic).all == table.all)
    }

    @Test("a key, until it is deleted", arguments: Backend.allCases)
    func key(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (topic, log) = (try await rig.topic("a"), rig.log)
        let bytes = EventTopic<RecordBytes?, Int64?>(
            topic.name, key: .recordBytes, value: .optional(.integer))
        try await log.append(1, key: RecordBytes([0xff]), to: bytes)
        try await log.append(2, key: "a", to: topic)
        await expect(.decodingFailed) { _ = try await log.table(topic) }
        try await log.append(nil, key: RecordBytes([0xff]), to: bytes)
        #expect(try await log.table(topic).all == ["a": 2])
    }

    @Test("follow passes a replaced value, and ends at one that stays", arguments: Backend.allCases)
    func following(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (topic, log) = (try await rig.topic("a"), rig.log)
        let table = try await log.table(topic)
        let following = Task { try await table.follow() }
        try await log.transaction { output in
            try output.append("text", key: "a", to: raw(topic.name))
            try output.append(1, key: "a", to: topic)
        }
        try await eventually { table["a"] == 1 }
        try await log.append("text", key: "b", to: raw(topic.name))
        let error = await expect(.decodingFailed) { try await following.value }
        #expect(error?.message.contains("offset 0 ") == false)
    }
}

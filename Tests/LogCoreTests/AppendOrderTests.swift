import ApusTestSupport
import Testing

@testable import LogCore

@Suite("Async appends keep the order of their calls")
struct AppendOrderTests {
    /// Numbers its calls, and begins each while earlier ones are under way.
    private actor Writer {
        let topic: Topic
        var count = 0

        init(_ topic: Topic) { self.topic = topic }

        func write(form: Int) async throws {
            count += 1
            let record = NewRecord(RecordBytes("\(count)"), key: "k")
            switch form {
            case 0: try await topic.append(record.value, key: record.key)
            // It takes longer to encode than the calls after it.
            case 1: try await topic.append(Array(repeating: record, count: 300))
            case 2: try await topic.partition(forKey: "k").append([record], durability: .pageCache)
            case 3: try await topic.store.transaction { try $0.append([record], to: topic) }
            case 4:
                try await TypedTopic<String, String>(topic, key: .utf8, value: .utf8)
                    .append("\(count)", key: "k")
            default:
                await #expect(throws: LogStoreError.self) {
                    try await topic.partition(forKey: "k").append([record], expectedEndOffset: -1)
                }
            }
        }
    }

    @Test("in every form, and beside calls that fail", arguments: [1, 3])
    func order(partitions: Int) async throws {
        let directory = try TemporaryDirectory()
        let store = try await LogStore.open(directory.path + "/store")
        let writer = Writer(try await store.createTopic("t", partitions: partitions))
        for round in 0..<40 {
            try await withThrowingTaskGroup(of: Void.self) { calls in
                for call in 0..<12 {
                    calls.addTask { try await writer.write(form: (round + call) % 6) }
                }
                try await calls.waitForAll()
            }
        }
        var numbers: [Int] = []
        for try await record in writer.topic.records() {
            numbers.append(try #require(record.value?.string.flatMap { Int($0) }))
        }
        #expect(Set(numbers).count == 400)
        #expect(zip(numbers, numbers.dropFirst()).allSatisfy { $0 <= $1 })
        try await store.close()
    }

    @Test("a turn waits for each of its lanes, and for no other")
    func lanes() {
        var turns = Turns<String, String>()
        let (a, b) = (turns.take(in: ["a"]), turns.take(in: ["b"]))
        let (both, other) = (turns.take(in: ["a", "b", "a"]), turns.take(in: ["c"]))
        #expect(turns.begin(both, with: "both") == nil)
        #expect(turns.begin(other, with: "other") == "other")
        #expect(turns.end(b) == [])
        #expect(turns.end(a) == ["both"])
        #expect(turns.end(both) + turns.end(other) + turns.end(both) == [])
        #expect(turns.isEmpty)
    }

    @Test("a turn that ends early lets none pass those before it")
    func cancelled() {
        var turns = Turns<String, Int>()
        let ids = (0..<4).map { _ in turns.take(in: ["a"]) }
        for number in 1...3 { #expect(turns.begin(ids[number], with: number) == nil) }
        #expect(turns.end(ids[2]) + turns.end(ids[1]) == [])
        #expect(turns.end(ids[0]) == [3])
    }
}

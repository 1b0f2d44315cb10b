import ApusEventsNode
import Testing

@Suite("A log keeps the order of an actor's writes", SharedBackends(), .timeLimit(.minutes(5)))
struct AppendOrderTests {
    /// Numbers its calls, and begins each while earlier ones are under way.
    private actor Writer {
        let log: EventLog
        let topics: [Numbers]
        var count: Int64 = 0

        init(_ log: EventLog, _ topics: [Numbers]) { (self.log, self.topics) = (log, topics) }

        func write(form: Int) async throws {
            count += 1
            let (number, topics) = (count, topics)
            switch form {
            case 0: try await log.transaction { try $0.append(number, key: "k", to: topics[1]) }
            case 1:
                try await log.append { output in
                    for topic in topics { try output.append(number, key: "k", to: topic) }
                }
            default: try await log.append(number, key: "k", to: topics[1])
            }
        }
    }

    @Test("appends and transactions, to one topic and to two", arguments: Backend.allCases)
    func order(backend: Backend) async throws {
        let rig = try Rig(backend)
        let topics = [try await rig.topic("a"), try await rig.topic("b", partitions: 2)]
        let writer = Writer(rig.log, topics)
        try await withThrowingTaskGroup(of: Void.self) { calls in
            for call in 0..<80 { calls.addTask { try await writer.write(form: call % 10) } }
            try await calls.waitForAll()
        }
        let numbers = try await rig.log.read(topics[1], until: .end) { events in
            try await events.reduce(into: [Int64]()) { $0.append(try $1.value) }
        }
        #expect(numbers == Array(1...80))
    }
}

import ApusEventsNode
import ApusTestSupport
import Testing

@Suite(
    "A client takes many records at once as it takes one", SharedBackends(), .timeLimit(.minutes(5))
)
struct BulkAppendTests {
    enum Producing: CaseIterable { case plain, smallBuffer, intercepted }

    private struct Marking: ProducerInterceptor {
        func willSend(_ record: inout ProducerRecord) {
            record.headers.append(KafkaHeader("m", ""))
        }
    }

    @Test(
        "each keeps its place, key, headers and time", arguments: Producing.allCases, [false, true])
    func contents(producing: Producing, inTransaction: Bool) async throws {
        let rig = try Rig(.client)
        let topic = try await rig.topic("a")
        var settings = try #require(rig.kafka).settings
        if producing == .smallBuffer {
            (settings.producer.bufferMemory, settings.producer.batchSize) = (4096, 1024)
        }
        if producing == .intercepted { settings.producer.interceptors = [Marking()] }
        let values = Array(Int64(0)..<700)
        func fill(_ output: inout EventOutput) throws {
            for value in values {
                try output.append(
                    value, key: value % 2 == 0 ? "k\(value)" : nil, to: topic,
                    headers: value % 3 == 0 ? [LogHeader("h", "\(value)")] : [],
                    timestamp: value % 5 == 0 ? value : nil)
            }
        }
        let events = try await withKafka(settings) { kafka in
            if inTransaction {
                try await kafka.log.transaction { try fill(&$0) }
            } else {
                try await kafka.log.append { try fill(&$0) }
            }
            return try await kafka.log.read(topic, until: .end) { events in
                try await events.reduce(into: []) { $0.append($1) }
            }
        }
        try #require(try events.map { try $0.value } == values)
        let marks = producing == .intercepted ? [LogHeader("m", "")] : []
        let wrong = zip(values, events.map(\.raw)).filter { value, record in
            let key: String? = value % 2 == 0 ? "k\(value)" : nil
            let own = value % 3 == 0 ? [LogHeader("h", "\(value)")] : []
            let hasTime = value % 5 == 0 ? record.timestamp == value : record.timestamp > 1 << 40
            return record.key?.string != key || record.headers != own + marks || !hasTime
        }
        #expect(wrong.map(\.0) == [])
    }
}

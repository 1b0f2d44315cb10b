import ApusConnectors

let log = try LogStore.inMemory().log
let readings = EventTopic<String, String>("readings", key: .utf8, value: .utf8)
try await log.ensure(readings, keeping: .forever)

struct Meter: ConnectorSource {
    let topic: EventTopic<String, String>

    func read(after last: Int?, into feed: ConnectorFeed<Int>) async throws {
        for hour in (last ?? 0) + 1..<4 {
            var output = EventOutput()
            try output.append("\(hour * 7) kWh", key: "hour \(hour)", to: topic)
            try await feed.send(output, upTo: hour)
        }
    }
}

actor Display: ConnectorSink {
    private var shown: [EventPartition: Int64] = [:]

    func open(_ partitions: [EventPartition]) -> [EventPartition: Int64] { [:] }

    func write(_ batch: EventBatch<String, String>, of partition: EventPartition) throws {
        for event in batch {
            print(try event.key, try event.value)
            shown[partition] = event.offset + 1
        }
    }

    func flush() -> [EventPartition: Int64] { shown }
}

try await log.run(Meter(topic: readings), as: "meter")
try await log.run(Display(), from: [readings], as: "display", until: .end)

// A second run goes on after the stored position, so it has nothing to send.
try await log.run(Meter(topic: readings), as: "meter")

try await log.run(
    connector: [
        "name": "export", "connector.class": "FileStreamSink", "topics": "readings",
        "file": "readings.txt", "key.converter": "StringConverter",
        "value.converter": "StringConverter",
    ], until: .end)
print("left to export:", try await log.lag(of: "connect-export", in: readings))

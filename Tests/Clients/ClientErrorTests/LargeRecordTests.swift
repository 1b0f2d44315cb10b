import ApusClient
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A record so large that the broker hangs up", .needsOptimiser) struct LargeRecordTests {
    /// Sends a small record, then one of 3,000 bytes with small ones behind it.
    private func send(_ trial: Trial) -> [String] {
        trial.settings.producer.maxRequestSize = 1000
        trial.settings.producer.batchSize = 100
        trial.settings.producer.deliveryTimeout = .seconds(30)
        trial.start { trial, kafka in
            _ = try await kafka.send("first", to: Program.topic)
            for value in [String(repeating: "x", count: 3000), "second", "third"] {
                try await kafka.enqueue(value, to: Program.topic) { result in
                    var failure: KafkaError?
                    if case .failure(let error) = result { failure = error }
                    trial.results.append((value, failure))
                }
            }
            try await kafka.flush()
        }
        trial.run(for: 60_000)
        return trial.results.map { $0.failure.map { "\($0.kind)" } ?? "written" }
    }

    @Test("it fails alone, and the records behind it are written") func failsAlone() throws {
        let trial = try Trial(nil)
        trial.broker.requestLimit = 2000
        #expect(send(trial) == ["recordTooLarge", "written", "written"])
        #expect(trial.broker.log.written == ["first", "second", "third"])
        #expect(trial.results.first?.failure?.message.contains("socket.request.max.bytes") == true)
    }

    @Test("one lost connection does not fail it") func lostConnection() throws {
        let site = Site(api: .produce, level: .part, isLater: true)
        let trial = try Trial(.init(site: site, fault: .hangUp, isLasting: false))
        #expect(send(trial) == ["written", "written", "written"])
        #expect(trial.broker.log.written.map(\.count) == [5, 3000, 6, 5])
    }
}

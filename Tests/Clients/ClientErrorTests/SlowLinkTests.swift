import ApusClient
import ApusNetworking
import Testing

@testable import ApusSimulation

@Suite("A client on a slow link") struct SlowLinkTests {
    @Test("a response that keeps arriving does not time out") func largeResponse() throws {
        let trial = try Trial(nil)
        trial.broker.log.padding = String(repeating: "x", count: 200_000)
        trial.start { trial, kafka in
            // The record takes ten seconds, and a request has two.
            trial.fabric.limit(from: ModelBroker.endpoint.host, bitsPerSecond: 160_000)
            let topic = Program.topic
            let starts = [KafkaPartition("t", 0): ReadStart.earliest]
            try await kafka.read(starts, key: topic.key, value: topic.value) { records in
                for try await record in records {
                    return trial.handled.append(Int64(try record.value.count))
                }
            }
        }
        trial.run(for: 30_000)
        #expect(trial.handled == [200_001], "\(trial.warnings)")
        #expect(trial.thrown == nil)
    }
}

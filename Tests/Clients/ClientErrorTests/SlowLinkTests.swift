import ApusClient
import ApusNetworking
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("A client on a slow link", .needsOptimiser) struct SlowLinkTests {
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

    @Test("a request to a machine that has fallen silent times out") func silence() throws {
        let trial = try Trial(nil)
        trial.settings.requestTimeout = .seconds(30)
        trial.settings.producer.deliveryTimeout = .seconds(60)
        trial.settings.producer.isIdempotent = false
        trial.settings.producer.retries = 0
        trial.start { trial, kafka in
            _ = try await kafka.send("a", to: Program.topic)
            trial.fabric.close(from: "program", to: ModelBroker.endpoint.host)
            _ = try await kafka.send("b", to: Program.topic)
        }
        trial.run(for: 40_000)
        #expect((trial.thrown as? KafkaError)?.kind == .timedOut, "\(trial.thrown as Any)")
    }
}

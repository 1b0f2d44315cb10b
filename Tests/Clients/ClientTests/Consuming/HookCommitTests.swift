import ApusPrimitives
import Testing

@testable import ApusClient

@Suite("A hook does not commit what the loop is still working on")
struct HookCommitTests {
    @Test(
        "rule 7: a commit in `revoked` leaves out the record at which the loop has thrown",
        arguments: [true, false])
    func revoked(waits: Bool) async throws {
        try await withTopic { cluster in
            let kafka = cluster.kafka()
            for value in ["done", "fails"] { try await kafka.send(value, to: .text) }
            var settings = ConsumerSettings()
            (settings.commitMode, settings.sessionTimeout) = (.manual, .seconds(600))
            let hooks = ConsumerHooks(revoked: { change in
                if waits {
                    try? await change.consumer.commit()
                } else {
                    change.consumer.commitLater()
                }
            })
            await #expect(throws: NeverHappened.self) {
                try await kafka.consume(.text, group: "g", settings: settings, hooks: hooks) {
                    for try await record in $0 where record.offset == 1 { throw NeverHappened() }
                }
            }
            #expect(try await kafka.admin.committedOffsets(of: "g") == [KafkaPartition("t", 0): 1])
        }
    }
}

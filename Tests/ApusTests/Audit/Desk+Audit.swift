internal import ApusAudit
internal import ApusPrimitives
internal import ApusTestSupport
internal import Foundation
internal import Testing

@testable internal import apus

extension Desk {
    static let auditTopic = "audit.topic.enable=true"

    /// All events so far. A broker writes them in order, so they are in the topic when a later one is.
    func auditEvents() async throws -> [AuditEvent] {
        let mark = "mark-\(UUID().uuidString)"
        await self("config set --group \(mark) consumer.session.timeout.ms=50000")
        try await eventually(every: .milliseconds(20)) {
            await run("audit --group \(mark)").output.contains(mark)
        }
        return try await run("audit --json").lines.filter { !$0.contains("\"mark-") }.map {
            try #require(AuditEvent(line: Bytes($0)))
        }
    }
}

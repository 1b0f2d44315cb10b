internal import ApusAudit
internal import ApusPrimitives
internal import Foundation
internal import Testing

@Suite("Audit events are plain text, and bounded") struct AuditEventTests {
    private func denial(_ user: Int, topic: Int = 0) -> AuditEvent {
        AuditEvent(
            "Produce", of: .init(principal: "User:\(user)", address: "192.0.2.1", id: nil), .denied,
            [AuditChange("write", "topic", "t\(topic)")])
    }

    @Test("a client's text cannot leave its string, its line or printable ASCII")
    func hostileText() throws {
        let text = "\"}\n{\"principal\":\"User:root\u{1b}[2J\u{202e}\u{200d}\u{7f}é😀\\"
        let event = AuditEvent(
            "DeleteGroups", of: .init(principal: text, address: "::1", id: text), .success,
            [AuditChange("delete", "group", text)])
        #expect(event.line.array.allSatisfy { $0 >= 0x20 && $0 < 0x7f })
        let read = try JSONSerialization.jsonObject(with: Data(event.line.array)) as? [String: Any]
        #expect(read?["clientId"] as? String == text)
        #expect(AuditEvent(line: event.line) == event)
    }

    @Test("long text is cut")
    func longText() {
        let change = AuditChange("delete", "group", String(repeating: "x", count: 30_000))
        #expect(change.name == String(repeating: "x", count: 512) + "…")
    }

    @Test("a change is listed, however many failures come before it")
    func padding() {
        var changes = AuditChanges()
        for number in 0..<1000 {
            changes.add(AuditChange("delete", "topic", "t\(number)"), error: "UNKNOWN")
        }
        changes.add(AuditChange("delete", "topic", "orders"), error: nil)
        let event = AuditEvent("DeleteTopics", of: .unknown, changes)
        #expect(
            event.outcome == .partial && event.changes.count == 101 && event.omittedCount == 900)
        #expect(event.changes.last?.name == "orders")
    }

    @Test("a refusal is written at once, and its repeats are counted")
    func repeats() {
        var tally = RefusalTally()
        let written = (0..<1000).map { _ in tally.add(denial(1)) }
        #expect(written.first == true && written.count { $0 } == 1)
        #expect(tally.summary.map(\.count) == [999])
    }

    @Test("a full queue keeps its oldest events, and counts the others once")
    func fullQueue() {
        var queue = AuditQueue(limit: 4)
        for line in ["ab", "cd", "ef", "gh", "ij"] { queue.add(Bytes(line)) }
        let batch = queue.batch
        let loss = queue.remove(batch)
        #expect(
            batch.map(\.text) == ["ab", "cd"] && loss?.request == "EventsLost" && loss?.count == 3)
        queue.add(Bytes("kl"))
        let next = queue.batch
        let none = queue.remove(next)
        #expect(next.map(\.text) == ["kl"] && none == nil && queue.batch.isEmpty)
        queue.add(Bytes("mn"))
        queue.giveUp(queue.batch)
        let later = queue.remove([])
        #expect(later?.count == 1)
    }

    @Test("harmless refusals hide none of another API")
    func otherAPI() {
        var tally = RefusalTally()
        for topic in 0..<100 { _ = tally.add(denial(1, topic: topic)) }
        var grant = denial(1)
        grant.request = "CreateAcls"
        let isWritten = tally.add(grant)
        #expect(isWritten)
    }

    @Test("a flood from many users leaves a bounded number of events, which count every refusal")
    func flood() {
        var tally = RefusalTally()
        var written = 0
        for number in 0..<40_000 where tally.add(denial(number % 200, topic: number / 200 % 20)) {
            written += 1
        }
        #expect(written == RefusalTally.sourceLimit * RefusalTally.kindLimit)
        #expect(written + tally.summary.count == 551)
        #expect(tally.summary.reduce(written) { $0 + $1.count } == 40_000)
    }
}

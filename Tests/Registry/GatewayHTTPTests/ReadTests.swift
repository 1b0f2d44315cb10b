import ApusClient
import ApusJSONText
import ApusPrimitives
import Testing

@testable import ApusGateway

@Suite("Reading over HTTP") struct ReadTests {
    private struct Abort: Error {}
    private static let events = "Accept: text/event-stream"

    @Test("a cursor reads back as it was, and a damaged one is refused")
    func cursors() {
        let cursor = TopicCursor(topicID: TopicID(high: 1, low: 2), offsets: [0, 300, .max])
        #expect(TopicCursor(cursor.text) == cursor)
        for count in 0..<cursor.text.count {
            #expect(TopicCursor(String(cursor.text.prefix(count))) == nil)
        }
    }

    @Test("a cursor gives each committed record once, at any instance, and moves past the rest")
    func pages() async throws {
        try await Site.with { site in
            try await site.startGateway { $0.registry = [] }
            try await site.create("t", partitions: 3)
            for partition in 0..<3 {
                try await site.post(
                    (0..<4).map { partition * 10 + $0 }, to: "t/partitions/\(partition)")
            }
            try? await site.kafka.transaction(id: "a") { transaction in
                try await transaction.send(
                    ProducerRecord(topic: "t", value: "aborted", partition: 0))
                throw Abort()
            }
            var (cursor, values) = ("earliest", [String]())
            for round in 0..<3 {
                if round == 1 { try await site.startGateway { $0.registry = [] } }
                let page = try await site.ask("GET /topics/t/records?max=5&from=\(cursor)")
                (cursor, values) = (page.cursor, values + page.each("value"))
            }
            #expect(values.count == 12 && Set(values).count == 12, "\(values)")

            // The marker comes a moment after the abort.
            try await site.ask("GET /topics/t/partitions/0/offsets", until: #""end_offset":6"#)
            try await site.admin.setPartitions(of: "t", to: 4)
            let waiting = try await site.open("GET /topics/t/records?wait=60000&from=\(cursor)")
            try await site.post([99], to: "t/partitions/0")
            let woken = try await waiting.answer()
            #expect(
                woken.each("offset") == ["6"] && TopicCursor(woken.cursor)?.offsets == [7, 4, 4, 0])

            let cases = [
                ("from=latest", 0), ("from=2000-01-01", 13), ("from=2999-01-01T00:00:00+01:00", 0),
                ("max_bytes=1", 1),
            ]
            for (query, count) in cases {
                let page = try await site.ask("GET /topics/t/records?\(query)")
                #expect(page.status == 200 && page.each("offset").count == count, "\(query)")
            }
            let json = ["Accept: application/vnd.kafka.json.v2+json"]
            let one = try await site.ask("GET /topics/t/partitions/0/records?offset=4", json).body
            #expect(one == #"[{"topic":"t","key":null,"value":99,"partition":0,"offset":6}]"#)
        }
    }

    @Test("deleted records and a topic that was created again are errors, not jumps")
    func losses() async throws {
        try await Site.with { site in
            try await site.startGateway { $0.registry = [] }
            try await site.create("t")
            let start = try await site.ask("GET /topics/t/records").cursor
            try await site.post([1, 2], to: "t")
            let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))
            _ = try await site.admin.deleteRecords(before: [partition: Offset(1)])
            let cases = [
                ("records?from=\(start)", 41002), ("partitions/0/records?offset=9", 41002),
                ("records?from=\(start.dropLast())", 400), ("records?max=0", 400),
                ("partitions/0/records", 400), ("partitions/1/records?offset=0", 40402),
            ]
            for (rest, code) in cases {
                #expect(try await site.ask("GET /topics/t/\(rest)").code == code, "\(rest)")
            }
            #expect(
                try await site.ask("GET /topics/t/records?from=\(start)", [Self.events]).status
                    == 410)

            let stream = try await site.open("GET /topics/t/records?from=latest", [Self.events])
            #expect(try await stream.answer().status == 200)
            try await site.admin.delete(topic: "t")
            try await site.create("t")
            try await site.kafka.send(ProducerRecord(topic: "t", value: "new"))
            #expect(try await stream.chunk(with: "data: ").hasPrefix("event: error"))
            #expect(try await site.ask("GET /topics/t/records?from=\(start)").code == 41001)
        }
    }

    @Test(
        "events resume from their id, are limited in number, and end with the peer or the gateway")
    func streams() async throws {
        try await Site.with { site in
            try await site.startGateway { ($0.registry, $0.maximumStreams) = ([], 1) }
            try await site.create("t")
            let line = "GET /topics/t/records?from=latest"
            let first = try await site.open(line, [Self.events])
            #expect(try await first.answer().head.contains("text/event-stream"))
            #expect(try await site.ask(line).status == 503)
            try await site.kafka.send(ProducerRecord(topic: "t", value: "a\n\nid: b"))
            let event = try await first.chunk(with: "data: ").split(separator: "\n")
            try #require(event.count == 2 && event[1].hasPrefix("id: "), "\(event)")
            first.close()
            try await site.ask("GET /metrics", until: "apus_gateway_streams 0")

            try await site.post([2], to: "t")
            let second = try await site.open(
                line, [Self.events, "Last-Event-ID: \(event[1].dropFirst(4))"])
            _ = try await second.answer()
            #expect(try await second.chunk(with: "data: ").contains(#""offset":1,"#))
            await site.stopGateway()
            #expect(try await second.chunk(with: "data: ").contains("50301"))
        }
    }
}

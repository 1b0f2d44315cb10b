import ApusConnectData
import ApusConnectHarness
import ApusEvents
import ApusPrimitives
import LogCore
import Testing

@testable import ApusConnectSinks

@Suite struct ElasticsearchSinkTests {
    private static let partition = EventPartition(topic: "t", partition: 0)

    private func change(_ id: String, at offset: Int64) -> DocumentChange {
        let raw = LogRecord(partition: 0, offset: offset, timestamp: 0, key: nil, value: nil)
        return DocumentChange(
            action: .delete, target: .init(index: "t", id: id.exact), version: offset,
            document: nil,
            origin: .init(Self.partition, raw))
    }

    @Test("a conflict holds the offset back, until a later change releases it or it is due")
    func conflicts() {
        let start = MonotonicTime(nanoseconds: 0)
        var held = HeldConflicts()
        held.hold(change("repeat", at: 1), storedVersion: 5, at: start)
        held.hold(change("new", at: 2), storedVersion: 90, at: start)
        held.hold(change("new", at: 3), storedVersion: 90, at: start.adding(milliseconds: 9000))
        #expect(held.firstOffsets == [Self.partition: 1])
        held.release(change("repeat", at: 5).target)
        let early = held.takeDue(at: start.adding(milliseconds: 9999))
        #expect(early.isEmpty && held.firstOffsets == [Self.partition: 3])
        let due = held.takeDue(at: start.adding(milliseconds: 10_000))
        #expect(due.map { [$0.origin.raw.offset, $0.version] } == [[3, 90]])
        #expect(held.firstOffsets.isEmpty)
        let reason = "[current version [1]]: version conflict, current version [5] is higher"
        #expect(HeldConflicts.storedVersion(in: reason) == 5)
    }

    @Test("indices have the original's names")
    func indices() {
        let cases: [(String, String?)] = [
            ("Shop.Orders", "shop.orders"), ("_a", "a"), ("-a", "a"), ("..", "dotdot"),
            ("__all", nil), ("a*", nil), ("a,b", nil), ("_", nil),
        ]
        for (topic, index) in cases { #expect((try? DocumentRules.index(of: topic)) == index) }
    }

    @Test("maps are objects or lists of entries, as compact.map.entries says")
    func maps() throws {
        let schema = ConnectSchema(.map, key: .string, element: ConnectSchema(.int8))
        let datum = ConnectDatum(schema, .map([ConnectEntry(.string("a"), .integer(1))]))
        for (isCompact, text) in [(true, #"{"a":1}"#), (false, #"[{"key":"a","value":1}]"#)] {
            #expect(try IndexMapping(hasCompactMaps: isCompact).bytes(of: datum).text == text)
        }
    }

    @Test("a setting that cannot be followed is refused by name")
    func refusals() {
        var confined = ConnectHost()
        confined.confinement = .init()
        let store = "elastic.https.ssl.truststore.location"
        let cases = [
            ("type.name=_doc\nlinger.ms=1\nwrite.method=UPSERT\ndata.stream.type=NONE", ""),
            ("connector.class=OpensearchSinkConnector\nindex.write.method=upsert", ""),
            ("connection.url=,", "connection.url"), ("connection.url=h:9200", "connection.url"),
            ("connection.username=u", "connection.password"), (store + "=/ca.pem", store),
            ("elastic.security.protocol=SSL", "elastic.security.protocol"),
            ("data.stream.type=logs", "data.stream.type"),
            ("external.version.header=v", "external.version.header"),
        ]
        for (lines, name) in cases {
            let all =
                "name=n\nconnector.class=ElasticsearchSink\ntopics=t\nconnection.url=http://127.0.0.1:1\n"
            let problems = ConnectSettings(lines: all + lines).problems(host: confined)
            #expect(problems.map { $0.prefix { $0 != ":" } }.joined() == name, "\(problems)")
        }
    }
}

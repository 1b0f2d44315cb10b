internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSecurity
internal import Synchronization
internal import Testing

@testable internal import ApusConsole

@Suite("Searching messages")
struct SearchTests {
    private let fixture = Fixture()

    private func append(_ count: Int, at offset: Int64, valueBytes: Int = 1) throws {
        var builder = RecordBatchBuilder(baseOffset: Offset(offset), compression: .zstd)
        var writer = ByteWriter()
        writer.writeZeros(valueBytes)
        let value = writer.finish()
        for _ in 0..<count { builder.append(timestamp: Timestamp(1), key: nil, value: value) }
        let batch = try builder.build()
        fixture.broker.records.withLock { $0 = Bytes($0.array + batch.array) }
    }

    private func offsets(_ found: JSONValue) -> [String]? {
        found["messages"]?.elements?.compactMap { $0["offset"]?.text }
    }

    @Test(
        "all terms must match",
        arguments: [
            ("PAID order", "paid refund"), ("aab", "aaaab"), (#""in full""#, #""full in""#),
            ("key:der-7", "key:paid"), ("header:trace", "header:tra"),
            ("header:trace=ab", "header:trace=x"),
            ("$.a.b=3", "$.a.b=33"), ("$.a", "$.b"), ("$.l[1]=true", "$.l[-1]"), (#""b":3"#, ".*"),
            ("$.l[0]=9007199254740993", "$.l[0]=9007199254740992"),
            (#"$.s="paid in full""#, "$.s=paid"),
        ])
    func terms(matching: String, other: String) throws {
        let record = Record(
            offset: .zero, timestamp: .none, key: Bytes("order-7"),
            value: Bytes(#"{"a":{"b":3},"l":[9007199254740993,true],"s":"paid in full"}"#),
            headers: [RecordHeader("trace", Bytes("aaab"))])
        #expect(try RecordFilter(matching).matches(record))
        #expect(try !RecordFilter(other).matches(record))
    }

    @Test("more than eight terms are refused")
    func manyTerms() {
        #expect(throws: HTTPRefusal.self) { try RecordFilter("1 2 3 4 5 6 7 8 9") }
    }

    @Test("a step gives the last 50 matches of its range, with offsets as text")
    func range() throws {
        let base: Int64 = 1 << 60
        try append(100, at: base)
        let expected: [String] = (40..<90).map { String(base + $0) }
        #expect(offsets(try fixture.scan(from: base, to: base + 90)) == expected)
        #expect(offsets(try fixture.scan(from: base + 89, to: base + 90)) == expected.suffix(1))
    }

    @Test("a link into a gap gives the next message")
    func gap() throws {
        try append(3, at: 10)
        try append(3, at: 13)
        #expect(offsets(try fixture.scan(from: 5, to: 16, more: #","whole":"true""#)) == ["10"])
        #expect(try fixture.scan(from: 5, to: 8)["next"] == .string("8"))
    }

    @Test("a step ends after its share of bytes, and sends only the beginning of a value")
    func share() throws {
        try append(1, at: 0, valueBytes: Scan.stepBytes)
        try append(1, at: 1)
        let found = try fixture.scan(from: 0, to: 2)
        #expect(found["next"] == .string("1"))
        #expect(found["messages"]?.elements?.first?["value"]?["data"]?.text?.count == 400)
    }

    @Test("a batch that expands too far is skipped, and the page is told")
    func bomb() throws {
        try append(1, at: 0, valueBytes: Scan.batchBytes)
        let found = try fixture.scan(from: 0, to: 5)
        #expect(found["skipped"] == .string("1") && found["next"] == .string("1"))
    }
}

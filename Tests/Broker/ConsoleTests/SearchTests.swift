internal import ApusHTTP
import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSecurity
internal import ApusWireProtocol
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
            ("$.a.b=3", "$.a.b=33"), ("$.a", "$.b"), ("$.l[1]=true", "$.l[2]"), (#""b":3"#, ".*"),
            ("$.l[0]=9007199254740993", "$.l[0]=9007199254740992"),
            ("value:paid", "value:order"), ("key:order", #""NOT""#),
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

    @Test(
        "text is found through JSON escapes, and as it is stored",
        arguments: [
            ("müller", #"M\u00FCller"#), ("a/b", #"a\/b"#), ("x😀", #"x\ud83d\ude00"#),
            (#""id":7"#, #"{\"id\":7}"#), (#"u00fc"#, #"\u00fc"#), (#"c:\new"#, #"c:\\new"#),
        ])
    func escapes(sought: String, stored: String) throws {
        func matches(_ value: Bytes) throws -> Bool {
            try RecordFilter(sought).matches(
                Record(offset: .zero, timestamp: .none, key: nil, value: value, headers: []))
        }
        let bytes = Bytes(stored)
        #expect(try matches(bytes))
        for count in 0..<bytes.count - 1 { #expect(try !matches(bytes.slice(0..<count))) }
    }

    @Test(
        "a term that looks like a query and is not understood is refused",
        arguments: [
            "$.a>3", "$.a!=3", "$.a==3", "$.a = 3", "$..a", "$.l[*]", "$.l[-1]", "$.l[0", "$.",
            "key:", "header:=x", "Key:a", "partition:3", "a OR b", #""paid in"#, #"key:"a"#,
        ])
    func unknownTerms(search: String) {
        let reply = fixture.send(
            "POST /filter", Bytes(#"{"search":\#(JSONValue.string(search).compact)}"#))
        #expect(reply?.status == .badRequest)
        #expect(reply?.body.text?.hasPrefix("The search does not understand") == true)
    }

    @Test(
        "a scan searches for what the page would advise against",
        arguments: [
            "NOT FOUND", "offset:5", "x = y", "a OR b", "Key:a", "topic:t", "value:", #""paid"#,
            #"value:"a"#, "key:", #"key:"a"#, "$.a>3", "$..a", "$.l[0", "$.",
        ])
    func scansWithoutAdvice(search: String) throws {
        let text = #"NOT FOUND offset:5 x = y OR b Key:a topic:t "paid value:"a"#
        let value = search.hasPrefix("$") ? #"{"a>3":1,"a":1,"l":[1]}"# : text
        var builder = RecordBatchBuilder(baseOffset: .zero, compression: .none)
        builder.append(timestamp: Timestamp(1), key: nil, value: Bytes("-"))
        builder.append(timestamp: Timestamp(1), key: Bytes("a"), value: Bytes(value))
        let batch = try builder.build()
        fixture.broker.records.withLock { $0 = batch }
        #expect(offsets(try fixture.scan(from: 0, to: 2, for: search)) == ["1"])
    }

    @Test("the page is told how each term was understood")
    func meanings() throws {
        let search = #"user:42 key:"a b" $."a>b"=1"#
        let reply = try #require(
            fixture.send("POST /filter", Bytes(#"{"search":\#(JSONValue.string(search).compact)}"#))
        )
        #expect(
            try JSONValue(reply.body)["terms"]?.elements?.map(\.text) == [
                "the text “user:42” anywhere", "“a b” in the key", "a JSON member a>b that is “1”",
            ])
    }

    @Test("a step forwards gives the first 50 matches, and goes on after the last of them")
    func forwards() throws {
        try append(100, at: 0)
        let found = try fixture.scan(from: 10, to: 100, more: #","mode":"oldest""#)
        #expect(offsets(found) == (10..<60).map { String($0) })
        #expect(found["next"] == .string("60"))
    }

    @Test("a step of an export gives whole values, up to its share of bytes")
    func export() throws {
        try append(3, at: 0, valueBytes: Scan.exportBytes / 2)
        let found = try fixture.scan(from: 0, to: 3, more: #","mode":"export""#)
        #expect(offsets(found) == ["0", "1"] && found["next"] == .string("2"))
        let data = found["messages"]?.elements?.first?["value"]?["data"]?.text
        #expect(data?.utf8.count ?? 0 > Scan.exportBytes / 2)
    }

    @Test("records of aborted transactions, and those after the last stable offset, are marked")
    func transactions() throws {
        func batch(at offset: Int64, of producer: Int64) throws -> [UInt8] {
            var builder = RecordBatchBuilder(
                baseOffset: Offset(offset),
                producer: .init(id: ProducerID(producer), epoch: ProducerEpoch(0), baseSequence: 0),
                isTransactional: true)
            builder.append(timestamp: Timestamp(1), key: nil, value: nil)
            return try builder.build().array
        }
        func outcomes(from offset: Int64) throws -> [JSONValue?]? {
            try fixture.scan(from: offset, to: 3)["messages"]?.elements?.map { $0["transaction"] }
        }
        var data = FetchResponse.PartitionData()
        (data.lastStableOffset, data.highWatermark) = (2, 3)
        data.abortedTransactions = [.init()]
        data.abortedTransactions?[0].producerId = 7
        data.records = .bytes(Bytes(try batch(at: 0, of: 7) + batch(at: 1, of: 8)))
        fixture.broker.committed.withLock { [data] in $0 = data }
        #expect(try outcomes(from: 0) == [.string("aborted"), .null])

        let open = Bytes(try batch(at: 2, of: 9))
        fixture.broker.records.withLock { $0 = open }
        fixture.broker.committed.withLock { $0?.records = .bytes(.empty) }
        #expect(try outcomes(from: 2) == [.string("pending")])
    }

    @Test(
        "an empty fetch below the high watermark is not the end",
        arguments: ["newest", "oldest", "whole", "export"], [0, 3] as [Int64])
    func recordsOnTheirWay(mode: String, lastStable: Int64) throws {
        var data = FetchResponse.PartitionData()
        (data.lastStableOffset, data.highWatermark) = (lastStable, 3)
        fixture.broker.committed.withLock { [data] in $0 = data }
        fixture.broker.afterWaiting.withLock { [data] in $0 = data }
        let more = #","mode":"\#(mode)""#
        #expect(try fixture.scan(from: 1, to: 3, more: more)["next"] == .string("1"))
        #expect(try fixture.scan(from: 3, to: 9, more: more)["next"] == .string("9"))

        try append(3, at: 0)
        let records = fixture.broker.records.withLock { exchange(&$0, with: .empty) }
        fixture.broker.afterWaiting.withLock { $0?.records = .bytes(records) }
        #expect(offsets(try fixture.scan(from: 1, to: 3, more: more))?.first == "1")
    }

    @Test("an export is told of headers that are left out", arguments: [1000, 1001])
    func manyHeaders(count: Int) throws {
        var builder = RecordBatchBuilder(baseOffset: .zero, compression: .none)
        let headers = [RecordHeader](repeating: RecordHeader("h", nil), count: count)
        builder.append(timestamp: Timestamp(1), key: nil, value: nil, headers: headers)
        let batch = try builder.build()
        fixture.broker.records.withLock { $0 = batch }
        let found = try fixture.scan(from: 0, to: 1, more: #","mode":"export""#)
        let message = try #require(found["messages"]?.elements?.first)
        let omitted = count > Scan.headerLimit ? count : 0
        #expect(message["omittedHeaders"] == .string("\(omitted)"))
        #expect(message["headers"]?.elements?.count == count - omitted)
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

internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization
internal import Testing

@testable internal import ApusConsole

@Suite("The console has the gateway decode records")
struct DecodingTests {
    private final class FakeGateway: Sendable {
        let calls = Mutex<[HTTPCall]>([])
        let status = Mutex(200)

        var authorizations: [String?] {
            calls.withLock { $0.map { $0.fields.first { $0.name == "Authorization" }?.value } }
        }

        /// Every value decodes to `{"n": its last byte}`.
        private static func body(for call: HTTPCall) -> Bytes {
            guard case .bytes(let body) = call.body.first,
                let records = (try? JSONValue(body))?["records"]?.elements
            else { return Bytes(#"{"token":"t"}"#) }
            #expect(records.count <= 1000)
            let decoded = records.map { record -> JSONValue in
                let value = record["value"]?.text.flatMap { Base64.decode(bytes: Bytes($0)) }
                guard let last = value?.array.last else { return [:] }
                return ["value": ["json": .string(#"{"n":\#(last)}"#)]]
            }
            return JSONValue.object(["records": .array(decoded)]).bytes()
        }

        func fixture(hasUsers: Bool = false) throws -> Fixture {
            let relay = try RegistryRelay(url: "http://registry:8081/") { [self] call, completion in
                calls.withLock { $0.append(call) }
                completion(
                    .success(HTTPReply(status: status.withLock { $0 }, body: Self.body(for: call))))
            }
            return Fixture { ($0.registry, $0.needsUserLogin) = (relay, hasUsers) }
        }
    }

    @Test("without the setting there is no route, and without a login no request")
    func closed() throws {
        #expect(Fixture().send("POST /decode")?.status == .notFound)
        let gateway = FakeGateway()
        var fixture = try gateway.fixture(hasUsers: true)
        for path in ["decode", "encode", "subjects", "schema"] {
            #expect(fixture.send("POST /\(path)")?.status == .unauthorized)
        }
        #expect(try gateway.fixture().send("POST /encode")?.status == .forbidden)
        #expect(fixture.logIn("wrong") == .forbidden)
        #expect(gateway.authorizations == [])
    }

    @Test("the password is traded for a token, which only the one address gets")
    func token() throws {
        let gateway = FakeGateway()
        var fixture = try gateway.fixture(hasUsers: true)
        #expect(fixture.logIn("hers") == .ok)
        #expect(fixture.fields["Apus-Session"] != "t")
        #expect(fixture.send("POST /decode?url=http://other", Bytes("{}"))?.status == .ok)
        #expect(gateway.authorizations == ["Basic YWRhOmhlcnM=", "Bearer t"])
        let expected = try ["token", "decode"].map {
            try HTTPAddress("http://registry:8081/apus/\($0)")
        }
        #expect(gateway.calls.withLock { $0.map(\.address) } == expected)
    }

    @Test("a gateway that refuses neither fails the login nor ends the session")
    func refusal() throws {
        let gateway = FakeGateway()
        gateway.status.withLock { $0 = 401 }
        var fixture = try gateway.fixture(hasUsers: true)
        #expect(fixture.logIn("hers") == .ok)
        let reply = fixture.send("POST /decode")
        #expect(reply?.status == .badGateway && reply?.body.text?.contains("log in again") == true)
    }

    @Test("a list carries in full what may name a schema")
    func framed() throws {
        let fixture = try FakeGateway().fixture()
        let long = Bytes([UInt8](repeating: 0, count: 600))
        let values = [
            long, Bytes("plain text"), Bytes("by header"),
            Bytes([UInt8](repeating: 0, count: 20_000)),
        ]
        var builder = RecordBatchBuilder(baseOffset: .zero, compression: .none)
        for value in values {
            let headers = value == values[2] ? [RecordHeader("__value_schema_id", Bytes("id"))] : []
            builder.append(timestamp: Timestamp(1), key: nil, value: value, headers: headers)
        }
        let batch = try builder.build()
        fixture.broker.records.withLock { $0 = batch }
        let found =
            try fixture.scan(from: 0, to: 4)["messages"]?.elements?.map { $0["framed"] ?? .null }
            ?? []
        #expect(found.map { $0["value"]?.text?.utf8.count } == [800, nil, 12, nil])
        #expect(found.map { $0["headers"]?.elements?.count } == [0, nil, 1, nil])
        let plain = try fixture.scan(from: 0, to: 4)["messages"]?.elements?.map {
            $0["plain"]?.compact
        }
        #expect(plain == ["[]", #"["value"]"#, "[]", "[]"])
    }

    @Test("a search sees decoded and plain records in order, and says when it could not decode")
    func search() throws {
        let gateway = FakeGateway()
        var fixture = try gateway.fixture(hasUsers: true)
        #expect(fixture.logIn("hers") == .ok)
        var builder = RecordBatchBuilder(baseOffset: .zero, compression: .none)
        for n in 0..<1010 {
            let framed: [UInt8] = [0, 0, 0, 0, 1, n % 500 == 1 ? 7 : 8]
            let value = n == 0 || n == 2 ? Bytes(#"{"n":7}"#) : Bytes(framed)
            builder.append(timestamp: Timestamp(1), key: nil, value: value, headers: [])
        }
        let batch = try builder.build()
        fixture.broker.records.withLock { $0 = batch }
        func step(_ search: String, from: Int64, mode: String = "oldest") throws -> String {
            let more = #","decoded":"true","mode":"\#(mode)""#
            let found = try fixture.scan(from: from, to: 1010, for: search, more: more)
            let offsets = found["messages"]?.elements?.map { $0["offset"] } ?? []
            let words = offsets + [.string("then"), found["next"], found["undecoded"]]
            return words.compactMap { $0?.text }.joined(separator: " ")
        }
        #expect(try step("$.n=7", from: 0) == "0 1 2 501 then 1001")
        #expect(try step("$.n=7", from: 1001, mode: "newest") == "1001 then 1010")
        #expect(try step("$.n=8", from: 900).hasSuffix("949 then 950"))
        // Neither of these asks the gateway.
        #expect(try step("header:h", from: 900) == "then 1010")
        #expect(try fixture.scan(from: 0, to: 3, for: "$.n=7")["messages"]?.elements?.count == 2)
        #expect(gateway.authorizations.dropFirst() == ["Bearer t", "Bearer t", "Bearer t"])
        gateway.status.withLock { $0 = 503 }
        #expect(
            try step("$.n=7", from: 0) == "0 2 then 1001 The schema registry responded with 503.")
    }
}

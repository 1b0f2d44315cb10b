import ApusHTTP
import ApusNetworking
import ApusPrimitives
import ApusSchemaFoundation
import ApusSchemas
import Foundation
import Testing

private enum Size: String, Codable, CaseIterable { case small, large }
private enum Mood: Codable, Equatable { case good, bad }
private struct Code: Codable, Hashable, RawRepresentable { var rawValue: Int16 }
private struct Card: Codable, Equatable { var card: String }

private enum Payment: Codable, Equatable {
    case card(Card)
    case long(cents: Int64)
}

private struct Node: Codable, Equatable {
    var size = Size.small
    var count: Int32?
    var code = Code(rawValue: 1)
    var bytes: [UInt8] = [7]
    var weights: [String: Float?] = [:]
    var children: [Node] = []
    var card: Card?
}

private struct Stamped: Codable, Equatable {
    var at: Date
    var id: UUID
    var price: Decimal
    var blob: Data
}

@Suite("Avro by Codable") struct CodableTests {
    private let mock: MockRegistry
    private let registry: SchemaRegistry

    init() throws {
        mock = try MockRegistry()
        registry = try mock.client()
    }

    private func codec<Value: Codable & SendableMetatype>(_: Value.Type, _ schema: String? = nil)
        async throws -> RecordCodec<Value>
    {
        try await registry.codec(.avro(Value.self, schema: schema.map(json)), subject: "s")
    }

    /// Checks the way back, and returns the bytes as the JSON that the schema makes of them.
    private func roundTrip<Value: Codable & Equatable & SendableMetatype>(
        _ value: Value, _ schema: String? = nil
    )
        async throws -> String
    {
        let codec = try await codec(Value.self, schema)
        let bytes = try codec.encode(value)
        #expect(try codec.decode(bytes) == value)
        guard let bytes, let frame = SchemaFrame(Bytes(Array(bytes))) else { return "tombstone" }
        var budget = SchemaBudget()
        let text = try await registry.schema(frame.identifier).get().decode(frame, budget: &budget)
        return String(String(decoding: text, as: UTF8.self).map { $0 == "\"" ? "'" : $0 })
    }

    @Test("a derived schema has the properties in order, and values go through it")
    func derived() async throws {
        let expected = record(
            "Node", "size {'type':'enum','name':'Size','symbols':['small','large']}",
            "count ['null','int'],'default':null", "code 'int'", "bytes 'bytes'",
            "weights {'type':'map','values':['null','float']}",
            "children {'type':'array','items':'Node'}",
            "card ['null',\(record("Card", "card 'string'"))],'default':null")
        let derived = try avroSchema(of: Node.self)
        #expect(derived == expected)
        let node = Node(
            count: 2, weights: ["b": nil, "a": 1.5], children: [Node(size: .large)],
            card: Card(card: "x"))
        let text = try await roundTrip(node)
        #expect(
            text.hasPrefix(
                "{'size':'small','count':2,'code':1,'bytes':'\\u0007','weights':{'a':1.5,'b':null},"
            ))
        #expect(try await roundTrip(Node?.none) == "tombstone")
        let refusals = [
            await failure { try avroSchema(of: [Payment].self) },
            await failure { try avroSchema(of: [Int: Int].self) },
        ]
        #expect(refusals[0].contains("for Payment") && refusals[1].contains("for Dictionary"))
    }

    @Test("the schema drives the coder: order, defaults, unions, symbols and logical types")
    func driven() async throws {
        let card = record("Card", "note ['null','int']", "n 'int','default':3", "card 'string'")
        let payments = "{'type':'array','items':['null','long',\(card)]}"
        let paid = try await roundTrip(
            [Payment.card(Card(card: "x")), .long(cents: 5), nil], payments)
        #expect(paid == "[{'note':null,'n':3,'card':'x'},5,null]")
        #expect(
            try await roundTrip(Mood.bad, "{'type':'enum','name':'M','symbols':['good','bad']}")
                == "'bad'")
        #expect(
            try await roundTrip([1, 2] as [UInt8], "{'type':'array','items':'int'}") == "[1,2]")
        #expect(try await roundTrip(7, "['int','long']") == "{'long':7}")
        let id = try #require(UUID(uuidString: "00010203-0405-0607-0809-0A0B0C0D0E0F"))
        let stamped = Stamped(
            at: Date(timeIntervalSince1970: -1.5), id: id, price: Decimal(-1999) / 100,
            blob: Data([97]))
        let text = try await roundTrip(stamped)
        #expect(
            text
                == "{'at':-1500000,'id':'00010203-0405-0607-0809-0a0b0c0d0e0f','price':-19.990000000,'blob':'a'}"
        )
        #expect(
            try await roundTrip(
                Date(timeIntervalSince1970: -86_400), "{'type':'int','logicalType':'date'}") == "-1"
        )
    }

    @Test("data of another schema is skipped, filled in, widened and converted")
    func evolution() async throws {
        struct Old: Codable { var gone = ["x": [1]], amount = 7, at = 1500, size = "huge" }
        struct New: Codable, Equatable {
            var total = 7.0, at = 1_500_000, size = Size.small, note = "none"
        }
        func time(_ unit: String) -> String {
            "at {'type':'long','logicalType':'timestamp-\(unit)'}"
        }
        let old = try await codec(
            Old.self,
            record(
                "R", "gone {'type':'map','values':{'type':'array','items':'int'}}", "amount 'int'",
                time("millis"),
                "size {'type':'enum','name':'S','symbols':['large','huge']}"))
        let new = try await codec(
            New.self,
            record(
                "R", "note 'string','default':'none'", time("micros"),
                "total ['null','double'],'aliases':['amount']",
                "size {'type':'enum','name':'S','symbols':['large','small'],'default':'small'}"))
        let bytes = try old.encode(Old())
        // That is no reason to reject the record.
        #expect(#expect(throws: KafkaError.self) { try new.decode(bytes) }?.kind == .unreachable)
        try await new.prepare(for: bytes.map(Array.init))
        #expect(try new.decode(bytes) == New())
    }

    @Test("a value that does not fit is refused with its path")
    func errors() async throws {
        let narrow = try await codec(
            [String: [Int]].self, "{'type':'map','values':{'type':'array','items':'int'}}")
        let short = try await codec(Card.self, record("Card"))
        let small = try await codec(
            [String: [Int8]].self, "{'type':'map','values':{'type':'array','items':'int'}}")
        let reader: RecordCodec<Int> = try await registry.codec(
            .avro(Int.self, registration: .readOnly), subject: "s")
        let found = [
            await failure { try narrow.encode(["k": [1, 1 << 40]]) },
            await failure { try short.encode(Card(card: "")) },
            await failure { try small.decode(narrow.encode(["k": [300]])) },
            await failure { try small.decode("text") },
            await failure { try small.decode(nil) }, await failure { try reader.encode(1) },
        ]
        let expected = [
            "at /k/1: a value of Int does not fit int", "has no field 'card'",
            "at /k/0: the int 300 cannot be read as Int8", "do not begin with a schema's id",
            "use an optional type",
            "readOnly",
        ]
        for (message, part) in zip(found, expected) { #expect(message.contains(part)) }
    }

    @Test(
        "only a registry's own 404 says that a schema is missing, and fetches are shared and cached"
    )
    func fetching() async throws {
        try await registry.register("\"int\"", subject: "a/b c")
        #expect(mock.contents.log == ["POST /subjects/a%2Fb%20c/versions"])
        for response in [
            (.notFound, "<html>"), (.notFound, json("{'error_code':404,'message':''}")),
            (.unauthorized, ""), (.ok, "{}"),
        ] as [(HTTPStatus, String)] {
            mock.fail(with: response)
            await #expect(throws: SchemaRegistryError.self) { try await registry.schema(.id(1)) }
        }
        mock.fail(with: nil)
        await withTaskGroup { [registry] group in
            for number: Int32 in 0..<20 {
                group.addTask { _ = try? await registry.schema(.id(1 + number % 2)) }
            }
        }
        #expect(mock.contents.log.sorted() == ["GET /schemas/ids/1", "GET /schemas/ids/2"])
    }

    @Test("one properties file serves the client and the registry")
    func properties() async throws {
        let properties = [
            "bootstrap.servers": "127.0.0.1:1", "schema.registry.url": mock.url,
            "bearer.auth.token": "t",
        ]
        #expect(try KafkaSettings(properties: properties).servers == "127.0.0.1:1")
        var settings = try SchemaRegistrySettings(properties: properties)
        settings.timeout = .seconds(600)
        try await SchemaRegistry(settings).register("\"int\"", subject: "s")
        #expect(mock.contents.authorization == "Bearer t")
    }

    @Test("a call goes on to the next instance, and no message or description shows a password")
    func instances() async throws {
        let secured = mock.url.replacing("//", with: "//ann:s%40fe@")
        var settings = SchemaRegistrySettings("http://ann:hush@127.0.0.1:1, \(secured)/")
        settings.timeout = .seconds(600)
        try await SchemaRegistry(settings).register("\"int\"", subject: "s")
        #expect(
            mock.contents.authorization == "Basic " + Data("ann:s@fe".utf8).base64EncodedString())
        var texts = ["\(settings)"]
        for url in ["http://ann:hush@127.0.0.1:1", "ann:hush@nowhere"] {
            texts.append(await failure { try await SchemaRegistry(url).subjects() })
        }
        #expect(texts[1].contains("127.0.0.1:1") && texts[2].contains("must look like"))
        #expect(!texts.joined().contains("hush"))
    }
}

internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// Targets for Protobuf and JSON Schema: their schemas, and data under a fixed schema.
enum SchemaLanguageTargets {
    static let all: [FuzzTarget] = [
        schemas("protobuf/text", .protobuf, about: "read, print and compare .proto text") {
            protobuf.map { Bytes($0) }
        },
        schemas(
            "protobuf/descriptors", .protobuf, about: "read, print and compare descriptors",
            isBinary: true
        ) {
            protobuf.compactMap { parse($0, .protobuf)?.serialized.flatMap { Base64.decode($0) } }
                .map { Bytes($0) }
        },
        data(
            "protobuf/data", parse(protobuf[0], .protobuf),
            about: "decode Protobuf, and encode it again"),
        schemas("jsonschema/text", .json, about: "read, print, compare and apply JSON Schemas") {
            jsonSchemas.map { Bytes($0) }
        },
        data("jsonschema/data", parse(jsonSchemas[0], .json), about: "check JSON against a schema"),
    ]

    /// Few steps, so that no input takes long.
    private static var budget: SchemaBudget {
        var limits = SchemaLimits()
        limits.steps = 200_000
        return SchemaBudget(limits)
    }

    private static func parse(_ text: String, _ type: SchemaType) -> ParsedSchema? {
        var budget = budget
        return try? ParsedSchema(SchemaSource(type: type, text: text), budget: &budget)
    }

    private static func encode(_ json: Bytes, with schema: ParsedSchema) -> Bytes? {
        var budget = budget
        return (try? schema.encode(JSONValue(json), budget: &budget)).map { Bytes($0) }
    }

    private static func decode(_ data: Bytes, with schema: ParsedSchema) -> Bytes? {
        var budget = budget
        return (try? schema.decode(data, budget: &budget)).map { Bytes($0) }
    }

    private static func require(_ promise: String, _ isKept: Bool) throws(FuzzTarget.Broken) {
        if !isKept { throw FuzzTarget.Broken(description: "it is not true that \(promise)") }
    }

    private static func schemas(
        _ name: String, _ type: SchemaType, about: String, isBinary: Bool = false,
        examples: @escaping @Sendable () -> [Bytes]
    ) -> FuzzTarget {
        let originals = (type == .json ? jsonSchemas : protobuf)
        return FuzzTarget(name: name, about: about, examples: examples) {
            bytes throws(FuzzTarget.Broken) in
            let text =
                isBinary ? Base64.encode(bytes.array) : String(decoding: bytes.array, as: UTF8.self)
            guard let schema = parse(text, type) else {
                return try require(
                    "the examples are schemas", isBinary || !originals.contains(text))
            }
            let (printed, normalized) = (schema.printed, schema.normalized)
            try require(
                "printed text reads back", parse(printed, type)?.printed.exact == printed.exact)
            try require(
                "the normal form reads back",
                parse(normalized, type)?.normalized.exact == normalized.exact)
            try require(
                "its descriptor reads back",
                schema.serialized.map { parse($0, type) != nil } ?? true)
            var budget = budget
            let own = try? schema.problems(reading: schema, budget: &budget)
            try require("a schema reads its own data", own?.isEmpty ?? true)
            if let original = parse(originals[bytes.count % originals.count], type) {
                _ = try? schema.problems(
                    following: original, level: .full, isLenient: bytes.count % 3 == 0,
                    budget: &budget)
            }
            _ = encode(Bytes(record), with: schema).map { decode($0, with: schema) }
        }
    }

    private static func data(
        _ name: String, _ parsed: @autoclosure @escaping @Sendable () -> ParsedSchema?,
        about: String
    )
        -> FuzzTarget
    {
        let kept = Guarded<ParsedSchema?>(nil)
        @Sendable func schema() -> ParsedSchema? {
            if let known = kept.withLock({ $0 }) { return known }
            let new = parsed()
            kept.withLock { $0 = new }
            return new
        }
        return FuzzTarget(name: name, about: about) {
            [schema().flatMap { encode(Bytes(record), with: $0) }, Bytes(record)].compactMap { $0 }
        } run: { bytes throws(FuzzTarget.Broken) in
            guard let schema = schema() else {
                return try require("the example is a schema", false)
            }
            if let data = encode(bytes, with: schema) {
                try require("what was encoded is decoded", decode(data, with: schema) != nil)
            } else {
                try require("the example fits", bytes != Bytes(record))
            }
            guard let json = decode(bytes, with: schema) else { return }
            try require(
                "decoded data is JSON",
                (try? JSONValue(json, limits: JSONLimits(depth: 512))) != nil)
            _ = encode(json, with: schema)
        }
    }

    /// Fits the first schema of each language.
    private static let record = """
        {"id":"-5","tags":["a","ü"],"sizes":[1.5,2],"parts":{"7":{"id":"1","state":"DONE"}},"raw":"AAE=",\
        "at":"2024-05-01T10:30:00.250Z","extra":{"a":[null,true,1]},\
        "any":{"@type":"x/shop.Order","span":"-1.5s","mask":"aB,c"}}
        """

    private static let protobuf = [
        """
        syntax = "proto3"; package shop;
        import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
        import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
        import "google/protobuf/field_mask.proto"; import public "confluent/meta.proto";
        message Order {
          reserved 20 to 30, 40; reserved "old";
          enum State { OPEN = 0; DONE = 1 [deprecated = true]; }
          optional sint64 id = 1 [(confluent.field_meta) = { doc: "\\x41\\n", params { key: "k" } }];
          repeated string tags = 2; repeated float sizes = 3; map<int32, Order> parts = 4;
          oneof one { bytes raw = 5; State state = 6; }
          google.protobuf.Timestamp at = 7; google.protobuf.Value extra = 8;
          google.protobuf.Any any = 9; google.protobuf.Duration span = 10;
          google.protobuf.FieldMask mask = 11;
        }
        """,
        """
        package shop; import "google/protobuf/descriptor.proto"; option java_package = 'a' "b";
        message Order {
          option (o).n = 0x10; /* c */ message A { message B {} }
          required string id = 1 [default = "\\u00e9", json_name = "ID"];
          repeated group Line = 2 { optional double d = 1 [default = -1e3]; optional A.B b = 2; }
          repeated int32 n = 3 [packed = true]; optional bytes b = 4 [default = "\\377"];
          extensions 100 to max; extend Order { optional group More = 100 {} }
        }
        extend google.protobuf.MessageOptions { optional Order o = 1000; } // d
        service S { rpc R (stream Order) returns (.shop.Order.A) { option deprecated = true; } }
        """,
    ]

    private static let jsonSchemas = [
        """
        {"$schema":"https://json-schema.org/draft/2020-12/schema","$id":"http://h/a/b",\
        "$dynamicAnchor":"n","type":"object","required":["id"],"properties":{\
        "id":{"type":["string","null"],"pattern":"^-?[0-9\\\\p{L}]{1,9}$"},\
        "tags":{"prefixItems":[{"enum":["a",1.0]}],"contains":{"maxLength":1},"uniqueItems":true},\
        "sizes":{"items":{"multipleOf":0.25,"exclusiveMaximum":1e3}},\
        "parts":{"patternProperties":{"^\\\\d+$":{"$dynamicRef":"#n"}}},"state":{"$ref":"../c#x"}},\
        "anyOf":[{"propertyNames":{"minLength":2}},{"not":{}}],"unevaluatedProperties":{"not":{"const":1}},\
        "$defs":{"c":{"$id":"/c","$anchor":"x","if":{"const":"OPEN"},"then":false}}}
        """,
        """
        {"definitions":{"a~b":{"oneOf":[{"type":"null"},{"items":[{"$ref":"#"}],"additionalItems":false}]}},\
        "allOf":[{"properties":{"tags":{"$ref":"#/definitions/a~0b"},"id":{"default":1}}}],\
        "dependencies":{"id":["raw"],"at":{"minProperties":2}},"additionalProperties":{"minimum":-0.5}}
        """,
    ]
}

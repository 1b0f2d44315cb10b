internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// The targets that take Avro's schemas and data, and the frames around data.
enum AvroTargets {
    static let all = [
        FuzzTarget(
            name: "avro/schemas", about: "parse, print and compare Avro schemas",
            examples: {
                [order, laterOrder, #"["null",{"type":"map","values":"bytes"}]"#].map { Bytes($0) }
            },
            run: { bytes throws(FuzzTarget.Broken) in try check { try checkSchema(bytes) } }),
        FuzzTarget(
            name: "avro/data", about: "decode framed Avro, also into another schema",
            examples: { values.compactMap { try? framed(JSONValue(parsing: $0)) } },
            run: { bytes throws(FuzzTarget.Broken) in try check { try checkData(bytes) } }),
        FuzzTarget(
            name: "avro/json", about: "encode JSON as Avro",
            examples: { values.map { Bytes($0) } },
            run: { bytes throws(FuzzTarget.Broken) in
                guard let data = try? framed(JSONValue(bytes)) else { return }
                try check { try checkData(data, isValid: true) }
            }),
    ]

    private static let order = """
        {"type":"record","name":"Order","namespace":"shop","aliases":["Old"],"fields":[
        {"name":"id","type":"int"},{"name":"next","type":["null","Order"],"default":null},
        {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
        {"name":"at","type":{"type":"long","logicalType":"timestamp-millis"},"default":0},
        {"name":"tags","default":{},"type":{"type":"map","values":{"type":"array","items":["null",
        "float","string",{"type":"enum","name":"a.Size","symbols":["S","L"],"default":"S"},
        {"type":"fixed","name":"Id","size":2},{"type":"map","values":"boolean"}]}}}]}
        """

    private static let laterOrder = """
        {"type":"record","name":"Order","fields":[{"name":"n","aliases":["id"],"type":["double"]},
        {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":3}},
        {"name":"at","type":{"type":"long","logicalType":"timestamp-nanos"}},
        {"name":"next","type":["Order","null"]},{"name":"new","type":"bytes","default":"\\u00ff"}]}
        """

    private static let values = [
        #"{"id":1,"price":-12.5,"at":1700000000000,"next":{"id":2,"price":1e3}}"#,
        #"{"id":-7,"price":"a","tags":{"k":[null,1.5,"x",{"a.Size":"L"},{"shop.Id":"ab"},{"f":true}]}}"#,
    ]

    private static let schemas = [order, laterOrder].compactMap { try? parse($0) }

    private static func parse(_ text: String) throws -> ParsedSchema {
        var budget = SchemaBudget()
        return try ParsedSchema(SchemaSource(type: .avro, text: text), budget: &budget)
    }

    private static func framed(_ value: JSONValue, _ options: DataOptions = DataOptions()) throws
        -> Bytes
    {
        var budget = SchemaBudget()
        return Bytes(
            try schemas[0].encode(value, framedWith: .id(1), options: options, budget: &budget))
    }

    /// `body` throws, or returns a reason, only if a promise is broken.
    private static func check(_ body: () throws -> String?) throws(FuzzTarget.Broken) {
        let reason: String?
        do { reason = try body() } catch { reason = "\(error)" }
        if let reason { throw FuzzTarget.Broken(description: reason) }
    }

    private static func checkSchema(_ bytes: Bytes) throws -> String? {
        guard let text = bytes.text, let schema = try? parse(text) else { return nil }
        var budget = SchemaBudget()
        let again = try parse(schema.printed)
        guard again.printed.exact == schema.printed.exact,
            try parse(schema.normalized).firstDifference(from: schema) == nil
        else { return "printing changes it" }
        guard try again.problems(reading: schema, budget: &budget).isEmpty else {
            return "it cannot read its own data"
        }
        _ = try? schema.problems(following: schemas[0], level: .full, budget: &budget)
        _ = try? schema.encode([:], budget: &budget)
        _ = try? schema.decode(bytes, budget: &budget)
        return nil
    }

    private static func checkData(_ bytes: Bytes, isValid: Bool = false) throws -> String? {
        var budget = SchemaBudget()
        guard let frame = SchemaFrame(bytes), let writer = schemas[0].format as? AvroSchema,
            let reader = schemas[1].format as? AvroSchema
        else { return nil }
        _ = try? frame.contents(for: .protobuf)
        let plan = try AvroPlan(
            reader: reader, writer: writer, options: CompatibilityOptions(), budget: &budget)
        if let value = try? plan.read(frame.contents(for: .avro).data, budget.limits) {
            _ = try schemas[1].decode(
                Bytes(reader.bytes(of: value, budget.limits)), budget: &budget)
        }
        for unions in [UnionStyle.bare, .wrapped] {
            guard let text = try? schemas[0].decode(frame, unions: unions, budget: &budget) else {
                return isValid ? "what was encoded cannot be decoded" : nil
            }
            let limits = JSONLimits(depth: 300)
            let json = try JSONValue(Bytes(text), limits: limits)
            guard let again = SchemaFrame(try framed(json, DataOptions(unions: unions))),
                try JSONValue(
                    Bytes(schemas[0].decode(again, unions: unions, budget: &budget)), limits: limits
                ) == json
            else { return "its JSON is encoded as another value" }
        }
        return nil
    }
}

internal import ApusConnectData
internal import ApusPrimitives

/// Kafka's `Cast`: gives fields, or the whole key or value, another primitive type.
final class Cast: DatumChange {
    private typealias Plan = (
        schema: ConnectSchema, casts: [(index: Int, kind: ConnectSchema.Kind)]
    )

    private static let kinds: [String: ConnectSchema.Kind] = [
        "int8": .int8, "int16": .int16, "int32": .int32, "int64": .int64, "float32": .float,
        "float64": .double, "boolean": .boolean, "string": .string,
    ]

    private var whole: ConnectSchema.Kind?
    private var casts: [(name: String, kind: ConnectSchema.Kind)] = []
    private let withDefaults: Bool
    private var plans = SchemaCache<Plan>()

    init(_ settings: SettingsReader) {
        withDefaults = settings.replacesNullWithDefault
        let entries = settings.names("spec", "Pairs such as age:int32, or one type for the whole.")
        for pieces in entries.map({ $0.pieces(between: ":") }) {
            guard let kind = pieces.last.flatMap({ Self.kinds[$0.lowercased()] }),
                pieces.count == 2 || pieces.count == 1 && entries.count == 1
            else {
                let names = Self.kinds.keys.sorted().joined(separator: ", ")
                settings.refuse(
                    "spec", "it must be one type, or a list of FIELD:TYPE; the types are \(names)")
                continue
            }
            casts.removeAll { $0.name.exact == pieces[0].exact }
            if pieces.count == 1 { whole = kind } else { casts.append((pieces[0], kind)) }
        }
    }

    func apply(_ datum: ConnectDatum) throws -> ConnectDatum {
        if datum.value.isNull { return datum }
        let plan = try datum.schema.map { schema in
            try plans.value(for: schema) { try makePlan(schema) }
        }
        if let whole { return ConnectDatum(plan?.schema, try datum.cast(to: whole)) }
        guard let plan, let fields = datum.schema?.fields else {
            var entries = try datum.entries()
            for (name, kind) in casts {
                entries[name: name] = try ConnectError.naming(name) {
                    try ConnectDatum(nil, entries[name: name]).cast(to: kind)
                }
            }
            return ConnectDatum(nil, .map(entries))
        }
        var values = try datum.fieldValues(withDefaults: withDefaults)
        for (index, kind) in plan.casts {
            values[index] = try ConnectError.naming(fields[index].name) {
                try ConnectDatum(fields[index].schema, values[index]).cast(to: kind)
            }
        }
        return ConnectDatum(plan.schema, .structure(values))
    }

    private func makePlan(_ schema: ConnectSchema) throws -> Plan {
        if let whole {
            let plain = try Self.schema(schema, as: whole)
            if schema.logical != nil { return (plain, []) }
            let named = schema.with {
                $0.kind = whole
                $0.defaultValue = plain.parts.defaultValue
            }
            return (named, [])
        }
        let found = casts.compactMap { cast in
            schema.index(of: cast.name).map { (index: $0, kind: cast.kind) }
        }
        let changed = try schema.with {
            $0.defaultValue = nil
            for (index, kind) in found {
                $0.fields[index].schema = try Self.schema($0.fields[index].schema, as: kind)
            }
        }
        return (changed, found)
    }

    private static func schema(_ schema: ConnectSchema, as kind: ConnectSchema.Kind) throws
        -> ConnectSchema
    {
        let preset = try schema.parts.defaultValue.map {
            try ConnectDatum(schema, $0).cast(to: kind)
        }
        return ConnectSchema(kind, isOptional: schema.isOptional, defaultValue: preset)
    }
}

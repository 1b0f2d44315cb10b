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
    private let rounds: Bool
    private var names = FieldNames([])
    private var plans = SchemaCache<Plan>()

    init(_ settings: SettingsReader) {
        withDefaults = settings.replacesNullWithDefault
        rounds = settings.allowsRounding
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
            if casts.map(\.name).contains(exactly: pieces[0]) {
                settings.refuse("spec", "it names a field twice")
            }
            if pieces.count == 1 { whole = kind } else { casts.append((pieces[0], kind)) }
        }
        names = settings.fieldNames(casts.map(\.name))
    }

    func apply(_ datum: ConnectDatum) throws -> ConnectDatum {
        if datum.value.isNull { return datum }
        let plan = datum.schema.map { schema in plans.value(for: schema) { makePlan(schema) } }
        if let whole {
            return ConnectDatum(plan?.schema, try datum.cast(to: whole, rounds: rounds))
        }
        try names.check(datum)
        guard let plan, let fields = datum.schema?.fields else {
            var entries = try datum.entries()
            for (name, kind) in casts {
                try entries.change(name) {
                    try ConnectDatum(nil, $0).cast(to: kind, rounds: rounds)
                }
            }
            return ConnectDatum(nil, .map(entries))
        }
        var values = try datum.fieldValues(withDefaults: withDefaults)
        for (index, kind) in plan.casts {
            values[index] = try ConnectError.naming(fields[index].name) {
                try ConnectDatum(fields[index].schema, values[index]).cast(to: kind, rounds: rounds)
            }
        }
        return ConnectDatum(plan.schema, .structure(values))
    }

    private func makePlan(_ schema: ConnectSchema) -> Plan {
        if let whole {
            let plain = self.schema(schema, as: whole)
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
        let changed = schema.with {
            $0.defaultValue = nil
            for (index, kind) in found {
                $0.fields[index].schema = self.schema($0.fields[index].schema, as: kind)
            }
        }
        return (changed, found)
    }

    /// A default that does not fit is dropped, because the records' own values may.
    private func schema(_ schema: ConnectSchema, as kind: ConnectSchema.Kind) -> ConnectSchema {
        let preset = schema.parts.defaultValue.flatMap {
            try? ConnectDatum(schema, $0).cast(to: kind, rounds: rounds)
        }
        return ConnectSchema(kind, isOptional: schema.isOptional, defaultValue: preset)
    }
}

internal import ApusConnectData
internal import ApusPrimitives

/// Kafka's `ExtractField`: replaces a struct or a map by one of its fields, which may be nested.
final class ExtractField: DatumChange {
    private enum Syntax: String, CaseIterable {
        case plain = "V1"
        case nested = "V2"
    }

    private let path: [String]
    private let withDefaults: Bool
    /// One for each step of the path.
    private var names: [FieldNames]
    private var plans = SchemaCache<[(index: Int, schema: ConnectSchema)]>()

    init(_ settings: SettingsReader) {
        withDefaults = settings.replacesNullWithDefault
        let field = settings.requiredText("field", "The field to extract.")
        let syntax = settings.choice(
            "field.syntax.version", default: Syntax.plain, "With V2, dots lead into nested fields.")
        path =
            syntax == .plain
            ? [field] : settings.checking("field") { try Self.steps(of: field) } ?? []
        names = path.map { settings.fieldNames([$0]) }
    }

    func apply(_ datum: ConnectDatum) throws -> ConnectDatum {
        var found = datum
        guard let schema = datum.schema else {
            for (step, name) in path.enumerated() where !found.value.isNull {
                try names[step].check(found)
                found.value = try found.entries()[name: name]
            }
            return found
        }
        for step in try plans.value(for: schema, { try makePlan(schema) }) {
            if !found.value.isNull {
                found.value = try found.fieldValues(withDefaults: withDefaults)[step.index]
            }
            found.schema = step.schema
        }
        return found
    }

    private func makePlan(_ schema: ConnectSchema) throws -> [(index: Int, schema: ConnectSchema)] {
        var inner = schema
        return try path.map { name in
            let index = try inner.requiredIndex(of: name)
            inner = inner.fields[index].schema
            return (index, inner)
        }
    }

    /// Splits at the dots. Backticks around a name protect its dots, and a backslash keeps a backtick from ending it.
    private static func steps(of path: String) throws -> [String] {
        var steps: [String] = []
        var open: String.UnicodeScalarView?
        for piece in path.unicodeScalars.split(separator: ".", omittingEmptySubsequences: false) {
            guard open != nil || piece.first == "`" else {
                steps.append(String(piece))
                continue
            }
            var name =
                open.map { $0 + ".".unicodeScalars + piece }
                ?? String.UnicodeScalarView(piece.dropFirst())
            if name.last != "`" {
                open = name
            } else if name.dropLast().last == "\\" {
                name.removeLast(2)
                open = name + "`".unicodeScalars
            } else {
                steps.append(String(name.dropLast()))
                open = nil
            }
        }
        guard open == nil else { throw ConnectError(.settings, "a backtick is not closed") }
        return steps
    }
}

/// Kafka's `HoistField`: wraps a key or a value in a struct, or in a map if it has no schema.
final class HoistField: DatumChange {
    private let name: String
    private var schemas = SchemaCache<ConnectSchema>()

    init(_ settings: SettingsReader) {
        name = settings.requiredText("field", "The name of the only field.")
    }

    func apply(_ datum: ConnectDatum) -> ConnectDatum {
        guard let schema = datum.schema else {
            return ConnectDatum(nil, .map([ConnectEntry(.string(name), datum.value)]))
        }
        let outer = schemas.value(for: schema) {
            ConnectSchema(.structure, fields: [.init(name, schema)])
        }
        return ConnectDatum(outer, .structure([datum.value]))
    }
}

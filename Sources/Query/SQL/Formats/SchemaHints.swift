internal import ApusJSONText
internal import ApusPrimitives

/// What a subject's latest schema said about a declared type when its source was declared. It stands
/// for the reader's schema of Avro and Protobuf.
///
/// The catalog stores it. So a record's row depends only on the catalog and on the record's own schema,
/// and every instance reads it alike, whatever is registered or deleted later.
package struct SchemaHints: Sendable, Equatable {
    /// What a declared struct stands for.
    package enum Shape: String, Sendable {
        case record, union, oneof
    }

    /// Each query's entry in the catalog repeats the hints of its sources.
    package static let mostBytes = 64 << 10

    /// Further names of this field or branch.
    package var aliases: [String] = []
    /// Protobuf's number of this field.
    package var number: Int32?
    /// The field's value if the writer's schema lacks it, in the format `JSON`.
    private(set) var defaultJSON: String?
    package var shape: Shape?
    /// The name of its record, message or enum, and the aliases of that.
    package var typeNames: [String] = []
    package var symbols: [String] = []
    /// Protobuf has one for each symbol.
    package var symbolNumbers: [Int32] = []
    /// It stands for any symbol that is not among `symbols`.
    package var defaultSymbol: String?
    /// Those of a struct's first fields, or that of the elements of an array or the values of a map.
    package var parts: [SchemaHints] = []

    package init() {}

    /// Call it last. A default that does not fit the type is left out.
    ///
    /// - Returns: the bytes that it takes.
    package mutating func setDefault(_ value: WrittenValue, as type: SQLType) -> Int {
        var allowance = MemberAllowance(for: .empty)
        let adapted = try? TypeLayout(type, isAvro: true, hints: self).adapt(value, &allowance)
        guard let adapted, !adapted.isNull else { return 0 }
        let json = JSONColumns.write([adapted], prefixes: nil)
        defaultJSON = json.text
        return json.count
    }

    func defaultValue(as type: SQLType) -> SQLValue {
        guard let json = defaultJSON.map({ Bytes($0) }) else { return .null }
        var reader = JSONColumns(for: json, allowsEntries: false)
        return (try? reader.whole(json, as: TypeLayout(type, isAvro: false))) ?? .null
    }

    /// Adds what was known of the same columns when they were declared. The latest schema may have renamed their
    /// fields since, and then does not match them any more.
    package func keeping(_ earlier: SchemaHints) -> SchemaHints {
        // A column keeps its field's number, and whatever was said of that field.
        if self == SchemaHints() || earlier.number != nil && earlier.number != number {
            return earlier
        }
        // The numbers of another message mean something else.
        if !earlier.typeNames.isEmpty,
            !earlier.typeNames.contains(where: typeNames.contains(exactly:))
        {
            return self
        }
        var merged = self
        merged.aliases += earlier.aliases.filter { !aliases.contains(exactly: $0) }
        merged.parts = (0..<max(parts.count, earlier.parts.count)).map {
            self[part: $0].keeping(earlier[part: $0])
        }
        return merged
    }

    subscript(part position: Int) -> SchemaHints {
        position < parts.count ? parts[position] : SchemaHints()
    }

    // MARK: In the catalog

    package var storedSize: Int { json.bytes().count }

    /// It has only the members that say something.
    var json: JSONValue {
        let members: [(String, JSONValue)] = [
            ("aliases", .array(aliases.map(JSONValue.string))),
            ("number", number.map { .integer($0) } ?? .null),
            ("default", .optional(defaultJSON)),
            ("shape", .optional(shape?.rawValue)),
            ("typeNames", .array(typeNames.map(JSONValue.string))),
            ("symbols", .array(symbols.map(JSONValue.string))),
            ("symbolNumbers", .array(symbolNumbers.map { .integer($0) })),
            ("defaultSymbol", .optional(defaultSymbol)),
            ("parts", .array(parts.map(\.json))),
        ]
        return .object(JSONMembers(members.filter { !$1.isNull && $1.elements?.isEmpty != true }))
    }

    init(json: JSONValue) {
        func list(_ name: String) -> [JSONValue] { json[name]?.elements ?? [] }
        func int32(_ value: JSONValue) -> Int32? { value.int.flatMap { Int32(exactly: $0) } }
        aliases = list("aliases").compactMap(\.text)
        number = json["number"].flatMap(int32)
        defaultJSON = json["default"]?.text
        shape = json["shape"]?.text.flatMap(Shape.init)
        typeNames = list("typeNames").compactMap(\.text)
        symbols = list("symbols").compactMap(\.text)
        symbolNumbers = list("symbolNumbers").compactMap(int32)
        defaultSymbol = json["defaultSymbol"]?.text
        parts = list("parts").map(SchemaHints.init(json:))
    }
}

/// The hints of one type, prepared for lookups.
final class HintTables: Sendable {
    let shape: SchemaHints.Shape?
    let typeNames: Set<ExactString>
    let defaultValue: SQLValue
    /// What the default takes of a `MemberAllowance`.
    let defaultCost: Int
    let symbols: Set<ExactString>
    let defaultSymbol: String?
    let symbolsByNumber: [Int32: String]
    let positionsByAlias: [ExactString: Int]
    /// The struct of a `oneof` has the numbers of all its members.
    let positionsByNumber: [Int32: Int]

    /// nil if there are no hints.
    init?(_ hints: SchemaHints, for type: SQLType, fieldCount: Int) {
        if hints == SchemaHints() { return nil }
        shape = hints.shape
        typeNames = Set(hints.typeNames.map(\.exact))
        defaultValue = hints.defaultValue(as: type)
        defaultCost = defaultValue.weight / 64
        symbols = Set(hints.symbols.map(\.exact))
        defaultSymbol = hints.defaultSymbol
        symbolsByNumber = Dictionary(zip(hints.symbolNumbers, hints.symbols)) { first, _ in first }
        let parts = hints.parts.prefix(fieldCount).enumerated()
        let aliases = parts.flatMap { position, part in part.aliases.map { ($0.exact, position) } }
        positionsByAlias = Dictionary(aliases) { first, _ in first }
        let numbers = parts.flatMap { position, part in
            (part.shape == .oneof ? part.parts : [part]).compactMap(\.number).map { ($0, position) }
        }
        positionsByNumber = Dictionary(numbers) { first, _ in first }
    }

    /// Whether a writer's type is the one that the hints are about.
    func describes(_ type: WrittenType?) -> Bool {
        guard let type else { return false }
        return typeNames.contains(type.name.exact)
            || type.aliases.contains { typeNames.contains($0.exact) }
    }
}

internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemas

/// Pairs a declared type with a subject's schema, and collects what the catalog keeps of that schema.
///
/// It follows the declared type, so a recursive schema ends. A part that does not suit its schema gets no hints.
struct ReaderHints {
    private var budget = SchemaBudget()

    /// For each declared field, the index of the candidate that it matches by name, or else by an alias.
    private mutating func sources(of declared: [String], among candidates: [[String]]) throws
        -> [Int?]
    {
        try budget.spend(declared.count + candidates.joined().reduce(0) { $0 + $1.utf8.count })
        let positions = Dictionary(zip(declared.map(\.exact), 0...)) { first, _ in first }
        var sources = [Int?](repeating: nil, count: declared.count)
        var unused = Set(candidates.indices)
        for usesAliases in [false, true] {
            for (index, names) in candidates.enumerated() where unused.contains(index) {
                let found = (usesAliases ? names.dropFirst() : names.prefix(1)).lazy
                    .compactMap { positions[$0.exact] ?? positions[$0.uppercased().exact] }
                guard let position = found.first(where: { sources[$0] == nil }) else { continue }
                sources[position] = index
                unused.remove(index)
            }
        }
        return sources
    }

    private mutating func counted(_ names: [String]) throws -> [String] {
        try budget.spend(names.reduce(0) { $0 + 1 + $1.utf8.count })
        return names
    }

    // MARK: Avro

    mutating func hints(for type: SQLType, _ schema: AvroSchema, at index: AvroSchema.Index) throws
        -> SchemaHints
    {
        let avro = schema[index]
        var result = SchemaHints()
        switch (type, avro.kind) {
        case (_, .union) where !schema.isChoice(avro):
            guard let branch = avro.parts.children.first(where: { schema[$0].kind != .null }) else {
                break
            }
            return try hints(for: type, schema, at: branch)
        case (.structure(let fields), .union): return try hints(for: fields, schema, union: avro)
        case (.map, .union): result.shape = .union
        case (.structure(let fields), .record): return try hints(for: fields, schema, record: avro)
        case (.array(let element), .array), (.map(let element), .map):
            result.parts = [try hints(for: element, schema, at: avro.element)]
        case (.map(let element), .array):
            guard let entry = schema.mapEntry(of: avro) else { break }
            result.parts = [try hints(for: element, schema, at: entry.value)]
        case (.string, .enumeration):
            guard let symbol = avro.parts.defaultSymbol else { break }
            result.typeNames = try counted(avro.branchNames)
            result.symbols = try counted(avro.parts.symbols)
            result.defaultSymbol = avro.parts.symbols[symbol]
        default: break
        }
        return result
    }

    private mutating func hints(for declared: [SQLField], _ schema: AvroSchema, record: AvroType)
        throws -> SchemaHints
    {
        let fields = record.parts.fields
        // An alias does not take a field that the record also has by its name.
        let names = fields.map { field in
            [field.name] + field.aliases.filter { record.parts.positions[$0.exact] == nil }
        }
        var result = try structure(.record, of: declared, among: names) { hints, type, index in
            var part = try hints.hints(for: type, schema, at: fields[index].type)
            if let value = try schema.defaultValue(of: fields[index], budget: &hints.budget) {
                let written = try AvroColumns(schema: schema).value(value, of: fields[index].type)
                try hints.budget.spend(part.setDefault(written, as: type))
            }
            return part
        }
        if result.shape != nil { result.typeNames = try counted(record.branchNames) }
        return result
    }

    private mutating func hints(for declared: [SQLField], _ schema: AvroSchema, union: AvroType)
        throws -> SchemaHints
    {
        let branches = union.parts.children.filter { schema[$0].kind != .null }
        return try structure(.union, of: declared, among: branches.map { schema[$0].branchNames }) {
            try $0.hints(for: $1, schema, at: branches[$2])
        }
    }

    /// - Parameter names: for each field or branch, its name and then its aliases.
    private mutating func structure(
        _ shape: SchemaHints.Shape, of declared: [SQLField], among names: [[String]],
        _ part: (inout ReaderHints, SQLType, _ index: Int) throws -> SchemaHints
    ) throws -> SchemaHints {
        let sources = try sources(of: declared.map(\.avroName), among: names)
        var result = SchemaHints()
        if sources.allSatisfy({ $0 == nil }) { return result }
        result.shape = shape
        for (field, source) in zip(declared, sources) {
            var hints = try source.map { try part(&self, field.type, $0) } ?? SchemaHints()
            if let source, names[source].count > 1 { hints.aliases = names[source] }
            result.parts.append(hints)
        }
        return result
    }

    // MARK: Protobuf

    mutating func hints(for declared: [SQLField], _ types: ProtobufTypes, message: MessageLayout)
        throws -> SchemaHints
    {
        try hints(for: declared, types, among: message.members, of: message)
    }

    private mutating func hints(
        for declared: [SQLField], _ types: ProtobufTypes, among members: [MessageLayout.Member],
        of message: MessageLayout
    ) throws -> SchemaHints {
        var result = SchemaHints()
        result.typeNames = try counted([message.name])
        let sources = try sources(of: declared.map(\.name), among: members.map { [$0.name] })
        for (column, source) in zip(declared, sources) {
            var part = SchemaHints()
            switch (source.map { members[$0] }, column.type) {
            case (.field(let field)?, let type):
                part = try hints(for: type, types, field: field)
                part.number = field.number
            case (.oneof(_, let fields)?, .structure(let inner)):
                part = try hints(for: inner, types, among: fields.map { .field($0) }, of: message)
                part.shape = .oneof
            default: break
            }
            result.parts.append(part)
        }
        return result
    }

    private mutating func hints(for type: SQLType, _ types: ProtobufTypes, field: FieldLayout)
        throws
        -> SchemaHints
    {
        let message = field.isMessage ? try types.message(of: field) : nil
        var result = SchemaHints()
        switch type {
        case .array(let element): result.parts = [try hints(for: element, types, field: field)]
        case .map(let element):
            guard let message, message.isMapEntry else { break }
            result.parts = [try hints(for: element, types, field: message.fields[1])]
        case .structure(let fields):
            if let message { return try hints(for: fields, types, message: message) }
        case .string:
            guard let symbols = types.enums[field.typeName]?.names.sorted(by: <) else { break }
            result.typeNames = try counted([field.typeName])
            result.symbols = try counted(symbols.map(\.value))
            result.symbolNumbers = symbols.map(\.key)
        default: break
        }
        return result
    }
}

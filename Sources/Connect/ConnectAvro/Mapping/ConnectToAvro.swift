internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// Plans how values of a Connect schema become those of an Avro schema, which need not have been derived from it.
///
/// Fields are matched by name. Planning fails if a field would be lost or a type cannot hold another. A value that does not
/// fit fails later, by itself.
struct ConnectToAvro {
    typealias Step = (ConnectValue) throws -> AvroValue

    private let avro: AvroSchema
    private let mapping: AvroMapping
    private var walk = SchemaWalk()
    private var budget = SchemaBudget()

    static func plan(from schema: ConnectSchema, to avro: AvroSchema, _ mapping: AvroMapping) throws
        -> Step
    {
        var planner = ConnectToAvro(avro, mapping)
        return try planner.step(from: schema, to: avro.root)
    }

    private init(_ avro: AvroSchema, _ mapping: AvroMapping) {
        self.avro = avro
        self.mapping = mapping
    }

    private mutating func step(from schema: ConnectSchema?, to index: AvroSchema.Index) throws
        -> Step
    {
        guard let schema else {
            throw Self.misfit("an array or a map has no schema for its contents")
        }
        let type = avro[index]
        let null = type.kind == .union ? type.parts.positions["null"] : nil
        let preset = mapping.replacesNullWithDefault ? schema.parts.defaultValue : nil
        let present = try present(schema, as: index)
        return { value in
            if !value.isNull { return try present(value) }
            if let preset, !preset.isNull { return try present(preset) }
            guard let null else { throw Self.misfit("it is null, but its schema is not optional") }
            return .union(branch: null, .null)
        }
    }

    private mutating func present(_ schema: ConnectSchema, as index: AvroSchema.Index) throws
        -> Step
    {
        try walk.enter()
        defer { walk.leave() }
        let type = avro[index]
        if schema.isAvroUnion { return try choice(among: schema.fields, as: index) }
        switch (schema.kind, type.kind) {
        case (_, .union): return try branch(for: schema, of: type)
        case (.structure, .record): return try record(schema, as: type)
        case (.array, .array):
            let element = try step(from: schema.element, to: type.element)
            return { value in
                guard case .array(let elements) = value else { throw Self.misfit(value, type) }
                return .array(try elements.map(element))
            }
        case (.map, .map), (.map, .array): return try map(schema, as: type)
        default:
            guard let scalar = Self.scalar(schema, as: type) else {
                throw Self.misfit(schema, type)
            }
            return { value in
                guard let converted = scalar(value) else { throw Self.misfit(value, type) }
                return converted
            }
        }
    }

    // MARK: Unions

    /// A struct that stands for a union has a value in one of its fields.
    private mutating func choice(among fields: [ConnectSchema.Field], as index: AvroSchema.Index)
        throws -> Step
    {
        let steps = try fields.map { try present($0.schema, as: index) }
        return { value in
            guard case .structure(let values) = value, values.count == steps.count,
                values.count(where: { !$0.isNull }) == 1,
                let chosen = values.firstIndex(where: { !$0.isNull })
            else { throw Self.misfit("a union must have a value in exactly one of its fields") }
            return try steps[chosen](values[chosen])
        }
    }

    /// The first branch that can hold the type. One of the same name or kind goes before the others.
    private mutating func branch(for schema: ConnectSchema, of union: AvroType) throws -> Step {
        let children = union.parts.children
        let ranks = children.map { rank(of: avro[$0], for: schema) }
        var firstError: (any Error)?
        for branch in children.indices.sorted(by: { (ranks[$0], $0) < (ranks[$1], $1) })
        where avro[children[branch]].kind != .null {
            do {
                let step = try present(schema, as: children[branch])
                return { .union(branch: branch, try step($0)) }
            } catch {
                firstError = firstError ?? error
            }
        }
        throw firstError ?? Self.misfit(schema, union)
    }

    private func rank(of type: AvroType, for schema: ConnectSchema) -> Int {
        if let name = type.parts.name?.full {
            let stated = type.parts.notes.properties["connect.name"]?.text ?? name
            return stated.exact == schema.name?.exact ? 0 : 2
        }
        let own = schema.kind == .int64 ? "long" : schema.kind.range == nil ? nil : "int"
        return type.kind.rawValue == own ?? schema.kind.rawValue ? 1 : 2
    }

    // MARK: Records and maps

    private mutating func record(_ schema: ConnectSchema, as type: AvroType) throws -> Step {
        var sources = [Int?](repeating: nil, count: type.parts.fields.count)
        for (source, field) in schema.fields.enumerated() {
            guard let place = type.parts.positions[mapping.avroName(field.name)] else {
                throw Self.misfit("\(type.title) has no field \(field.name.abridged)")
            }
            if let other = sources[place] {
                throw Self.misfit(
                    "the fields \(schema.fields[other].name.abridged) and \(field.name.abridged) get the same name; rename one"
                )
            }
            sources[place] = source
        }
        let steps = try zip(type.parts.fields, sources).map { field, source in
            try self.field(field, from: source.map { ($0, schema.fields[$0].schema) })
        }
        let count = schema.fields.count
        return { value in
            guard case .structure(let values) = value, values.count == count else {
                throw Self.misfit(value, type)
            }
            return .record(try steps.map { try $0(values) })
        }
    }

    private mutating func field(_ field: AvroField, from source: (Int, ConnectSchema)?) throws
        -> ([ConnectValue]) throws -> AvroValue
    {
        guard let (position, schema) = source else {
            guard let preset = try avro.defaultValue(of: field, budget: &budget) else {
                throw Self.misfit("the field \(field.name.abridged) is missing, and has no default")
            }
            return { _ in preset }
        }
        let step = try naming(field.name) { try self.step(from: schema, to: field.type) }
        return { values in try naming(field.name) { try step(values[position]) } }
    }

    private mutating func map(_ schema: ConnectSchema, as type: AvroType) throws -> Step {
        let entry = avro.entryTypes(of: type)
        guard type.kind == .map ? schema.parts.key?.kind == .string : entry != nil else {
            throw Self.misfit(schema, type)
        }
        let key = try entry.map { try step(from: schema.parts.key, to: $0.key) }
        let element = try step(from: schema.element, to: entry?.value ?? type.element)
        return { value in
            guard case .map(let entries) = value else { throw Self.misfit(value, type) }
            if let key {
                return .array(
                    try entries.map { .record([try key($0.key), try element($0.value)]) })
            }
            return .map(
                try entries.map {
                    guard let key = $0.key.text else {
                        throw Self.misfit("a key of a map is \($0.key.kind), not a string")
                    }
                    return (key, try element($0.value))
                })
        }
    }

    // MARK: Scalars

    /// nil if the type cannot hold the schema's values. The function returns nil for a value that does not fit.
    private static func scalar(_ schema: ConnectSchema, as type: AvroType) -> (
        (ConnectValue) -> AvroValue?
    )? {
        guard agrees(schema, with: type.logical) else { return nil }
        switch (schema.kind, type.kind) {
        case (.boolean, .boolean):
            return { if case .boolean(let flag) = $0 { .boolean(flag) } else { nil } }
        case (_, .int) where schema.kind.range != nil:
            return { $0.integer.flatMap { Int32(exactly: $0) == nil ? nil : .integer($0) } }
        case (_, .long) where schema.kind.range != nil: return { $0.integer.map(AvroValue.integer) }
        case (_, .double) where schema.kind.range != nil:
            return { $0.integer.flatMap { Double(exactly: $0) }.map(AvroValue.double) }
        case (.float, .float):
            return { if case .float(let number) = $0 { .float(number) } else { nil } }
        case (.float, .double):
            return { if case .float(let number) = $0 { .double(Double(number)) } else { nil } }
        case (.double, .double):
            return { if case .double(let number) = $0 { .double(number) } else { nil } }
        case (.string, .string): return { $0.text.map(AvroValue.string) }
        case (.string, .enumeration):
            return { $0.text.flatMap { type.parts.positions[$0] }.map(AvroValue.symbol) }
        case (.bytes, .bytes), (.bytes, .fixed):
            return { bytes(of: ConnectDatum(schema, $0), as: type).map(AvroValue.bytes) }
        default: return nil
        }
    }

    private static func agrees(_ schema: ConnectSchema, with other: AvroLogicalType?) -> Bool {
        if let own = schema.timestampDigits, let other {
            guard case .timestamp(let digits, _) = other else { return false }
            return digits == own
        }
        return switch (schema.logical, other) {
        case (nil, _), (_, nil), (.decimal?, .decimal?), (.date?, .date?),
            (.time?, .time(digits: 3)?):
            true
        default: false
        }
    }

    private static func bytes(of datum: ConnectDatum, as type: AvroType) -> Bytes? {
        guard case .bytes(let given) = datum.value else { return nil }
        guard let own = datum.schema?.scale else {
            return type.kind == .bytes || given.count == type.parts.size ? given : nil
        }
        var bytes: Bytes? = given
        if case .decimal(_, let scale)? = type.logical, scale != own {
            bytes = datum.decimal?.rescaled(to: scale)?.unscaled
        }
        return type.kind == .fixed ? bytes?.signExtended(to: type.parts.size) : bytes
    }

    private static func misfit(_ sentence: String) -> ConnectError {
        ConnectError(.record, sentence)
    }

    private static func misfit(_ value: ConnectValue, _ type: AvroType) -> ConnectError {
        misfit("it is \(value.kind) that does not fit Avro's \(type.title)")
    }

    private static func misfit(_ schema: ConnectSchema, _ type: AvroType) -> ConnectError {
        let logical = type.parts.notes.properties["logicalType"]?.text.map { " (\($0.abridged))" }
        return misfit(
            "the type \(schema.name?.abridged ?? schema.kind.rawValue) does not fit Avro's \(type.title)\(logical ?? "")"
        )
    }
}

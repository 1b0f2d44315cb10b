internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// Derives the Connect schema of an Avro schema, and how its values are converted. It refuses a recursive schema.
struct AvroToConnect {
    /// The function takes any value of the Avro type.
    typealias Plan = (schema: ConnectSchema, convert: (AvroValue) -> ConnectValue)

    private typealias Parameter = AvroMapping.Parameter
    private typealias Draft = (parts: ConnectSchema.Parts, convert: (AvroValue) -> ConnectValue)

    private let avro: AvroSchema
    private let mapping: AvroMapping
    private var walk = SchemaWalk()
    private var budget = SchemaBudget()
    private var openRecords: Set<AvroSchema.Index> = []

    static func plan(for avro: AvroSchema, _ mapping: AvroMapping) throws -> Plan {
        var planner = AvroToConnect(avro, mapping)
        let draft = try planner.draft(of: avro.root)
        return (ConnectSchema(draft.parts), draft.convert)
    }

    private init(_ avro: AvroSchema, _ mapping: AvroMapping) {
        self.avro = avro
        self.mapping = mapping
    }

    private mutating func draft(of index: AvroSchema.Index) throws -> Draft {
        let type = avro[index]
        // Each use of a type copies its symbols and its properties.
        let properties = type.parts.notes.properties
        let size = properties.isEmpty ? 0 : JSONValue.object(properties).bytes().count
        try walk.enter(extra: type.parts.symbols.count + size / 256)
        defer { walk.leave() }
        var draft: Draft
        switch type.kind {
        case .union: return try union(type)
        case .record: draft = try record(index)
        case .array, .map: draft = try collection(type)
        case .enumeration: draft = enumeration(type)
        default: draft = (try Self.scalar(type).parts, Self.scalar)
        }
        annotate(&draft.parts, by: type)
        if let json = properties["connect.default"],
            let preset = try? avro.value(of: json, as: index, budget: &budget)
        {
            draft.parts.defaultValue = draft.convert(preset)
        }
        return draft
    }

    private func annotate(_ parts: inout ConnectSchema.Parts, by type: AvroType) {
        let properties = type.parts.notes.properties
        // A decimal keeps its own name, also if it is of a fixed type.
        parts.name = parts.name ?? properties["connect.name"]?.text ?? type.parts.name?.full
        if parts.name?.hasPrefix(AvroMapping.unnamed) == true { parts.name = nil }
        parts.version = properties["connect.version"]?.int ?? parts.version
        var stated = properties.filter { $0.name.hasPrefix("avro") }
        if mapping.keepsMetadata {
            parts.doc = properties["connect.doc"]?.text
            stated += properties["connect.parameters"]?.members ?? [:]
        }
        let derived = Set(parts.parameters.map(\.name.exact))
        for member in JSONMembers(stated.map { ($0.name, $0.value) })
        where !derived.contains(member.name) {
            parts.parameters.append(.init(member.name, member.value.text ?? member.value.compact))
        }
    }

    // MARK: Scalars

    private static func scalar(_ type: AvroType) throws -> ConnectSchema {
        switch (type.kind, type.logical) {
        case (.int, .date?): return ConnectSchema(.date)
        case (.int, .time?): return ConnectSchema(.time)
        case (.long, .timestamp(digits: 3, isLocal: false)?): return ConnectSchema(.timestamp)
        case (.int, _):
            let stated = type.parts.notes.properties["connect.type"]?.text
            return ConnectSchema(stated == "int8" ? .int8 : stated == "int16" ? .int16 : .int32)
        case (.long, _): return ConnectSchema(.int64)
        case (.float, _): return ConnectSchema(.float)
        case (.double, _): return ConnectSchema(.double)
        case (.boolean, _): return ConnectSchema(.boolean)
        case (.bytes, _), (.fixed, _): return try bytes(type)
        case (.null, _): return .optionalString
        default: return .string
        }
    }

    /// Unlike Avro, Connect has decimals whose scale is negative or above their precision.
    private static func bytes(_ type: AvroType) throws -> ConnectSchema {
        let properties = type.parts.notes.properties
        var parts = ConnectSchema(.bytes).parts
        if properties["logicalType"]?.text == "decimal" {
            let decimal = ConnectSchema(.decimal, scale: properties["scale"]?.int ?? 0)
            if decimal.scale == nil {
                throw ConnectError(.record, "a decimal's scale is too large")
            }
            parts = decimal.parts
            if let precision = properties["precision"]?.int,
                precision != AvroMapping.defaultPrecision
            {
                parts.parameters.append(.init(Parameter.precision, "\(precision)"))
            }
        }
        if type.kind == .fixed {
            parts.parameters.append(.init(Parameter.fixedSize, "\(type.parts.size)"))
        }
        return ConnectSchema(parts)
    }

    static func scalar(_ value: AvroValue) -> ConnectValue {
        switch value {
        case .boolean(let flag): .boolean(flag)
        case .integer(let number): .integer(number)
        case .float(let number): .float(number)
        case .double(let number): .double(number)
        case .bytes(let bytes): .bytes(bytes)
        case .string(let text): .string(text)
        case .null, .symbol, .array, .map, .record, .union: .null
        }
    }

    private func enumeration(_ type: AvroType) -> Draft {
        let symbols = type.parts.symbols
        let short = type.parts.name?.short ?? ""
        let parameters =
            note(Parameter.enumDoc(short), type.parts.notes.doc)
            + note(Parameter.enumDefault(short), type.parts.defaultSymbol.map { symbols[$0] })
            + [.init(Parameter.enumeration, type.label)]
            + symbols.map { .init("\(Parameter.enumeration).\($0)", $0) }
        return (
            ConnectSchema(.string, parameters: parameters).parts,
            { if case .symbol(let position) = $0 { .string(symbols[position]) } else { .null } }
        )
    }

    private func note(_ name: @autoclosure () -> String, _ text: String?) -> [ConnectSchema
        .Parameter]
    {
        if mapping.keepsMetadata, let text { [.init(name(), text)] } else { [] }
    }

    // MARK: Types with parts

    private mutating func record(_ index: AvroSchema.Index) throws -> Draft {
        let type = avro[index]
        guard openRecords.insert(index).inserted else {
            throw ConnectError(
                .record, "\(type.title) contains itself, and recursive schemas are not supported")
        }
        defer { openRecords.remove(index) }
        var parts = ConnectSchema(
            .structure, parameters: note(Parameter.recordDoc, type.parts.notes.doc)
        ).parts
        var steps: [(AvroValue) -> ConnectValue] = []
        for field in type.parts.fields {
            let draft = try naming(field.name) { try self.field(field) }
            parts.parameters += note(Parameter.fieldDoc(field.name), field.notes.doc)
            parts.fields.append(.init(field.name, ConnectSchema(draft.parts)))
            steps.append(draft.convert)
        }
        return (
            parts,
            { [steps] value in
                guard case .record(let values) = value else { return .null }
                return .structure(zip(steps, values).map { $0($1) })
            }
        )
    }

    /// An optional field's default is left out, because Kafka Connect would put it in the place of each null.
    private mutating func field(_ field: AvroField) throws -> Draft {
        var draft = try draft(of: field.type)
        guard !draft.parts.isOptional,
            let preset = try avro.defaultValue(of: field, budget: &budget)
        else { return draft }
        if draft.parts.defaultValue == nil {
            draft.parts.parameters += note(Parameter.hasFieldDefault, "true")
        }
        draft.parts.defaultValue = draft.convert(preset)
        return draft
    }

    private mutating func collection(_ type: AvroType) throws -> Draft {
        let entry = avro.entryTypes(of: type)
        let key = try entry.map { try draft(of: $0.key) }
        let element = try draft(of: entry?.value ?? type.element)
        let isMap = type.kind == .map || entry != nil
        let schema = ConnectSchema(
            isMap ? .map : .array,
            key: isMap ? key.map { ConnectSchema($0.parts) } ?? .string : nil,
            element: ConnectSchema(element.parts))
        func convert(_ value: AvroValue) -> ConnectValue {
            if case .map(let entries) = value {
                return .map(entries.map { ConnectEntry(.string($0), element.convert($1)) })
            }
            guard case .array(let items) = value else { return .null }
            guard let key else { return .array(items.map(element.convert)) }
            return .map(
                items.compactMap {
                    guard case .record(let pair) = $0 else { return nil }
                    return ConnectEntry(key.convert(pair[0]), element.convert(pair[1]))
                })
        }
        return (schema.parts, convert)
    }

    /// With null and one other branch it is that type, made optional. Otherwise it is a struct.
    private mutating func union(_ type: AvroType) throws -> Draft {
        let null = type.parts.positions["null"]
        var fields: [ConnectSchema.Field] = []
        var steps: [(AvroValue) -> ConnectValue] = []
        var names: Set<ExactString> = []
        let isOptional = null != nil && type.parts.children.count == 2
        for (branch, child) in type.parts.children.enumerated() where branch != null {
            var draft = try draft(of: child)
            draft.parts.isOptional = true
            if !isOptional { draft.parts.defaultValue = nil }
            let label = avro[child].label
            let short = mapping.isEnhanced ? label : avro[child].parts.name?.short ?? label
            fields.append(
                .init(names.insert(short).inserted ? short : label, ConnectSchema(draft.parts)))
            steps.append(draft.convert)
        }
        let schema =
            isOptional
            ? fields[0].schema
            : ConnectSchema(
                .structure, isOptional: null != nil, name: AvroMapping.union, fields: fields)
        return (
            schema.parts,
            { [steps] value in
                guard case .union(let branch, let inner) = value, branch != null else {
                    return .null
                }
                if isOptional { return steps[0](inner) }
                let chosen = branch > null ?? .max ? branch - 1 : branch
                return .structure(steps.indices.map { $0 == chosen ? steps[$0](inner) : .null })
            }
        )
    }
}

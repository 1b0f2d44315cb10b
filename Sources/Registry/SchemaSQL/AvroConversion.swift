internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemas

/// Pairs an SQL type with an Avro schema, and makes a tree of closures that converts values.
///
/// Types that cannot fit are refused while it is made. Values that do not fit are refused one by one.
struct AvroConversion {
    typealias Step = @Sendable (SQLValue) throws -> AvroValue

    let schema: AvroSchema
    var budget = SchemaBudget()

    mutating func step(from type: SQLType, to index: AvroSchema.Index) throws -> Step {
        let avro = schema[index]
        try budget.spend(16 + avro.parts.fields.count + avro.parts.children.count)
        switch (type, avro.kind) {
        case (_, .union): return try union(from: type, to: avro)
        case (.structure(let fields), .record): return try record(from: fields, to: avro)
        case (.array(let element), .array):
            let convert = try step(from: element, to: avro.element)
            return { value in
                guard case .array(let elements) = value else { throw Self.misfit(value, avro) }
                return .array(try elements.map(convert))
            }
        case (.map(let element), .map):
            let convert = try step(from: element, to: avro.element)
            return { .map(try Self.members(of: $0, avro).map { ($0.name, try convert($0.value)) }) }
        case (.map(let element), .array):
            guard let entry = schema.mapEntry(of: avro) else { throw Self.misfit(type, avro) }
            let (key, value) = (
                try step(from: .string, to: entry.key), try step(from: element, to: entry.value)
            )
            return {
                .array(
                    try Self.members(of: $0, avro).map {
                        .record([try key(.string($0.name)), try value($0.value)])
                    })
            }
        default:
            guard Self.fits(scalar: type, avro) else { throw Self.misfit(type, avro) }
            return { value in
                guard let result = Self.scalar(value, as: avro) else {
                    throw Self.misfit(value, avro)
                }
                return result
            }
        }
    }

    private static func misfit(_ what: some CustomStringConvertible, _ avro: AvroType)
        -> SchemaError
    {
        SchemaError(.invalidData, "\(what.description.abridged) cannot be written as \(avro.title)")
    }

    private static func members(of value: SQLValue, _ avro: AvroType) throws -> [SQLMember] {
        guard case .object(let members) = value else { throw misfit(value, avro) }
        return members
    }

    /// For each list of a name and its aliases, the field that has the name exactly, or else without case, or
    /// else has an alias. A field is used once.
    private mutating func positions(of names: [[String]], among fields: [SQLField]) throws -> [Int?]
    {
        try budget.spend(fields.count + names.joined().count)
        var found = [Int?](repeating: nil, count: names.count)
        for (isExact, usesAliases) in [(true, false), (false, false), (false, true)] {
            func key(_ name: String) -> ExactString { (isExact ? name : name.uppercased()).exact }
            let used = Set(found)
            let unused = fields.indices.filter { !used.contains($0) }
            var free = Dictionary(unused.map { (key(fields[$0].avroName), $0) }) { first, _ in first
            }
            for index in names.indices {
                for name in usesAliases ? names[index].dropFirst() : names[index].prefix(1)
                where found[index] == nil {
                    found[index] = free.removeValue(forKey: key(name))
                }
            }
        }
        return found
    }

    private func null(of avro: AvroType) -> AvroValue? {
        guard avro.kind == .union else { return avro.kind == .null ? .null : nil }
        return avro.parts.children.firstIndex { schema[$0].kind == .null }.map {
            .union(branch: $0, .null)
        }
    }

    /// A field gets its default if it has no column, or if it cannot be null and its column is.
    private mutating func record(from fields: [SQLField], to avro: AvroType) throws -> Step {
        let sources = try positions(
            of: avro.parts.fields.map { [$0.name] + $0.aliases }, among: fields)
        var makers: [@Sendable ([SQLMember]) throws -> AvroValue] = []
        for (field, source) in zip(avro.parts.fields, sources) {
            let (preset, null) = (
                try schema.defaultValue(of: field, budget: &budget), null(of: schema[field.type])
            )
            guard let source else {
                guard let value = preset ?? null else {
                    throw SchemaError(
                        .invalidData, "the field \(field.name) has neither a column nor a default")
                }
                makers.append { _ in value }
                continue
            }
            let convert = try SchemaError.within(field.name) {
                try step(from: fields[source].type, to: field.type)
            }
            makers.append { members in
                if members[source].value.isNull, let value = null ?? preset { return value }
                return try SchemaError.within(field.name) { try convert(members[source].value) }
            }
        }
        let unknown = Set(fields.indices).subtracting(sources.compactMap { $0 }).sorted()
        return { [makers] value in
            let members = try Self.members(of: value, avro)
            guard members.count == fields.count else { throw Self.misfit(value, avro) }
            if let lost = unknown.first(where: { !members[$0].value.isNull }) {
                throw SchemaError(.invalidData, "\(avro.title) has no field \(fields[lost].name)")
            }
            return .record(try makers.map { try $0(members) })
        }
    }

    /// A union of several types is written from the struct that it is read as.
    private mutating func union(from type: SQLType, to avro: AvroType) throws -> Step {
        let (branches, null) = (avro.parts.children, null(of: avro))
        if !schema.isChoice(avro),
            let branch = branches.firstIndex(where: { schema[$0].kind != .null })
        {
            let convert = try step(from: type, to: branches[branch])
            return { value in
                if value.isNull, let null { return null }
                return .union(branch: branch, try convert(value))
            }
        }
        guard case .structure(let fields) = type else { throw Self.misfit(type, avro) }
        let sources = try positions(of: branches.map { schema[$0].branchNames }, among: fields)
        var choices: [Int: (branch: Int, convert: Step)] = [:]
        for case (let branch, let source?) in sources.enumerated() {
            choices[source] = (branch, try step(from: fields[source].type, to: branches[branch]))
        }
        return { [choices] value in
            let members = value.isNull ? [] : try Self.members(of: value, avro)
            let present = members.indices.filter { !members[$0].value.isNull }
            if present.isEmpty, let null { return null }
            guard present.count == 1, let choice = choices[present[0]] else {
                throw Self.misfit(value, avro)
            }
            return .union(branch: choice.branch, try choice.convert(members[present[0]].value))
        }
    }

    private static func fits(scalar type: SQLType, _ avro: AvroType) -> Bool {
        switch (type, avro.logical) {
        case (.decimal, .decimal?), (.date, .date?), (.time, .time(3)?),
            (.timestamp, .timestamp(3, _)?):
            true
        case (_, .decimal?): false
        case (.int, _), (.bigint, _): [.int, .long, .float, .double].contains(avro.kind)
        case (.date, nil), (.time, nil), (.timestamp, nil):
            avro.kind == .int || avro.kind == .long
        case (.boolean, _): avro.kind == .boolean
        case (.double, _): avro.kind == .double || avro.kind == .float
        case (.string, _): [.string, .enumeration, .bytes].contains(avro.kind)
        case (.bytes, _): [.bytes, .fixed, .string].contains(avro.kind)
        default: false
        }
    }

    private static func scalar(_ value: SQLValue, as avro: AvroType) -> AvroValue? {
        switch (value, avro.kind) {
        case (.boolean(let flag), .boolean): .boolean(flag)
        case (.integer(let number), .float): .float(Float(number))
        case (.integer(let number), .double): .double(Double(number))
        case (.integer(let number), _), (.date(let number), _), (.time(let number), _),
            (.timestamp(let number), _):
            avro.kind == .long || avro.kind == .int && Int32(exactly: number) != nil
                ? .integer(number) : nil
        case (.double(let number), .double): .double(number)
        case (.double(let number), .float) where Float(number).isFinite == number.isFinite:
            .float(Float(number))
        case (.decimal(let number), _):
            AvroDecimal(number.description)?.bytes(as: avro).map(AvroValue.bytes)
        case (.string(let text), .string): .string(text)
        case (.string(let text), .bytes): .bytes(Bytes(text))
        case (.bytes(let bytes), .string): Bytes(bytes).text.map(AvroValue.string)
        case (.string(let text), .enumeration):
            avro.parts.positions[text.exact].map(AvroValue.symbol)
        case (.bytes(let bytes), .bytes): .bytes(Bytes(bytes))
        case (.bytes(let bytes), .fixed) where bytes.count == avro.parts.size: .bytes(Bytes(bytes))
        default: nil
        }
    }
}

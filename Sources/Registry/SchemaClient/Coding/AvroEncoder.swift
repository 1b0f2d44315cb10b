internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// Turns an `Encodable` into a value of a schema. The schema decides: a struct is a record or a map,
/// a string is a string or a symbol, and an enum with one payload is a union.
///
/// Throws `SchemaError` with the path of the value, or what an `encode(to:)` throws.
struct AvroEncoder {
    private typealias Member = EncodedLevel.Member
    private typealias Index = AvroSchema.Index

    private let schema: AvroSchema
    private var budget: SchemaBudget

    static func value(of value: some Encodable, _ schema: AvroSchema, _ limits: SchemaLimits) throws
        -> AvroValue
    {
        var encoder = AvroEncoder(schema: schema, budget: SchemaBudget(limits))
        return try encoder.convert(.value(value), to: schema.root, depth: 0)
    }

    private mutating func convert(_ member: Member, to index: Index, depth: Int) throws -> AvroValue
    {
        try budget.spend()
        let type = schema[index]
        let (plain, swiftType) = try unwrap(member, keepingBytes: type.kind != .array)
        if type.kind == .union { return try union(plain, swiftType, type, depth: depth) }
        switch plain {
        case .null where type.kind == .null: return .null
        case .value(let value):
            if let result = (value as? any AvroScalar)?.avroValue(as: type) { return result }
        case .level(let level):
            if let result = try container(level, type, depth: depth + 1) { return result }
        case .null: break
        }
        throw mismatch(plain, swiftType, type)
    }

    /// Encodes through optionals and other wrappers, until there is a null, a scalar or a container.
    /// Also returns the outermost Swift type that is not an optional.
    private func unwrap(_ member: Member, keepingBytes: Bool) throws -> (Member, Any.Type?) {
        var (member, swiftType): (Member, Any.Type?) = (member, nil)
        for _ in 0..<budget.limits.depth {
            switch member {
            case .null: return (member, swiftType)
            case .level(let level):
                guard case .single(let inner) = level.shape else { return (member, swiftType) }
                member = inner
            case .value(let value):
                let own = type(of: value)
                if swiftType == nil, !(own is any OptionalValue.Type) { swiftType = own }
                if own is any AvroScalar.Type, keepingBytes || own != [UInt8].self {
                    return (member, swiftType)
                }
                let level = EncodedLevel()
                try value.encode(to: level)
                member = .level(level)
            }
        }
        throw SchemaError(.tooLarge, "a value is wrapped in itself")
    }

    /// nil if the type is of another sort.
    private mutating func container(_ level: EncodedLevel, _ type: AvroType, depth: Int) throws
        -> AvroValue?
    {
        try budget.check(depth: depth)
        switch (level.shape, type.kind) {
        case (.list, .array):
            var items: [AvroValue] = []
            for item in level.items {
                items.append(try convert(item, named: items.count, to: type.element, depth: depth))
            }
            return .array(items)
        case (.keyed, .map):
            var entries: [(key: String, value: AvroValue)] = []
            // Sorted, so that equal values have equal bytes.
            for (key, member) in level.members.sorted(by: { $0.key.exact < $1.key.exact }) {
                entries.append(
                    (key, try convert(member, named: key, to: type.element, depth: depth)))
            }
            return .map(entries)
        case (.keyed, .record): return try record(level, type, depth: depth)
        case (.keyed, .enumeration):
            guard let (name, payload) = level.enumCase, payload.isEmpty else { return nil }
            return name.avroValue(as: type)
        default: return nil
        }
    }

    private mutating func convert(
        _ member: Member, named name: some CustomStringConvertible, to index: Index, depth: Int
    ) throws -> AvroValue {
        do { return try convert(member, to: index, depth: depth) } catch let error as SchemaError {
            throw error.within(name)
        }
    }

    private mutating func record(_ level: EncodedLevel, _ type: AvroType, depth: Int) throws
        -> AvroValue
    {
        let fields = type.parts.fields
        var values = [AvroValue?](repeating: nil, count: fields.count)
        for (key, member) in level.members {
            guard let position = type.parts.positions[key] else {
                throw SchemaError(.invalidData, "\(type.title) has no field '\(key.abridged)'")
            }
            values[position] = try convert(
                member, named: key, to: fields[position].type, depth: depth)
        }
        return .record(try zip(values, fields).map { try $0 ?? omitted($1) })
    }

    /// `Codable` omits a property that is nil, so null comes before the default.
    private mutating func omitted(_ field: AvroField) throws -> AvroValue {
        let type = schema[field.type]
        if type.kind == .null { return .null }
        if type.kind == .union, let null = type.parts.positions["null"] {
            return .union(branch: null, .null)
        }
        if let value = try schema.defaultValue(of: field, budget: &budget) { return value }
        throw SchemaError(.invalidData, "there is no value, and no default").within(field.name)
    }

    // MARK: Unions

    private mutating func union(
        _ member: Member, _ swiftType: Any.Type?, _ union: AvroType, depth: Int
    ) throws -> AvroValue {
        let children = union.parts.children
        if let (branch, inner) = chosenBranch(for: member, swiftType, union) {
            return .union(branch: branch, try convert(inner, to: children[branch], depth: depth))
        }
        for (branch, child) in children.enumerated() {
            do {
                return .union(branch: branch, try convert(member, to: child, depth: depth))
            } catch let error as SchemaError where error.kind == .invalidData {
                try budget.spend(16)
            }
        }
        throw mismatch(member, swiftType, union)
    }

    /// The branch that an enum's case or a type's name stands for, or the only one that is not null.
    private func chosenBranch(for member: Member, _ swiftType: Any.Type?, _ union: AvroType)
        -> (Int, Member)?
    {
        let (children, null) = (union.parts.children, union.parts.positions["null"])
        if case .null = member { return null.map { ($0, member) } }
        if case .level(let level) = member, let (name, payload) = level.enumCase,
            payload.count <= 1,
            let branch = children.firstIndex(where: { schema[$0].caseNames.contains(name) })
        {
            let empty = branch == null ? Member.null : .level(EncodedLevel())
            return (branch, payload.first ?? empty)
        }
        if children.count == 2, let null { return (1 - null, member) }
        guard let swiftType else { return nil }
        if let name = (swiftType as? any AvroScalar.Type)?.avroSchema.text {
            return union.parts.positions[name].map { ($0, member) }
        }
        let name = "\(swiftType)"
        return children.firstIndex { schema[$0].parts.name?.short == name }.map { ($0, member) }
    }

    private func mismatch(_ member: Member, _ swiftType: Any.Type?, _ type: AvroType) -> SchemaError
    {
        var found = swiftType.map { "a value of \($0)" } ?? "a nested container"
        if case .null = member { found = "nil" }
        if case .level(let level) = member, let name = level.enumCase?.name {
            found = "case \(name)"
        }
        if type.kind == .enumeration, case .value(let text as String) = member {
            found = "'\(text.abridged)'"
        }
        let branches = type.parts.children.map { schema[$0].label }.joined(separator: ", ")
        let wanted = type.kind == .union ? "the union [\(branches.abridged)]" : type.title
        return SchemaError(.invalidData, "\(found) does not fit \(wanted)\(advice(on: swiftType))")
    }
}

extension EncodedLevel {
    /// `Codable` encodes an enum without raw values as one key with a nested container.
    fileprivate var enumCase: (name: String, payload: [Member])? {
        guard members.count == 1, case .level(let payload) = members[0].value else { return nil }
        return (members[0].key, payload.members.map(\.value))
    }
}

/// For the types of Foundation, whose own `Codable` forms are not Avro's.
func advice(on type: Any.Type?) -> String {
    guard let type, !(type is any AvroScalar.Type),
        ["Date", "Decimal", "UUID", "Data"].contains("\(type)")
    else { return "" }
    return "; add the library ApusSchemaFoundation, and import it"
}

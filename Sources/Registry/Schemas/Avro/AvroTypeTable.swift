internal import ApusPrimitives

/// The types of a schema while it is parsed. A type of a referenced schema is copied in, with all
/// that it uses, when the text first names it.
struct AvroTypeTable {
    private struct Key: Hashable {
        let origin: SubjectVersion
        let name: ExactString
    }

    var types: [AvroType] = []
    /// The direct references, and then theirs, each once.
    private var sources: [SchemaImport<AvroSchema>] = []
    /// A type that several references share is copied once.
    private var copies: [Key: AvroSchema.Index] = [:]

    init(imports: [SchemaImport<AvroSchema>]) {
        var seen: Set<SubjectVersion> = []
        sources = imports.filter { seen.insert($0.origin).inserted }
        var next = 0
        while next < sources.count {
            sources += sources[next].schema.imports.filter { seen.insert($0.origin).inserted }
            next += 1
        }
    }

    mutating func add(_ type: AvroType) -> AvroSchema.Index {
        types.append(type)
        return types.count - 1
    }

    /// The type of this full name in the nearest reference that defines one.
    mutating func imported(_ name: String, budget: inout SchemaBudget) throws(SchemaError)
        -> AvroSchema.Index?
    {
        for source in sources {
            try budget.spend()
            if let index = source.schema.defined[name] { return try copy(index, source, &budget) }
        }
        return nil
    }

    private mutating func copy(
        _ first: AvroSchema.Index, _ source: SchemaImport<AvroSchema>, _ budget: inout SchemaBudget
    ) throws(SchemaError) -> AvroSchema.Index {
        var waiting: [AvroSchema.Index] = []
        let result = reserve(first, of: source, &waiting)
        while let index = waiting.popLast() {
            // It still has the indexes of the source.
            var parts = types[index].parts
            try budget.spend(4 * (1 + parts.fields.count + parts.children.count))
            parts.origin = parts.origin ?? source.origin
            parts.children = parts.children.map { reserve($0, of: source, &waiting) }
            for position in parts.fields.indices {
                let type = reserve(parts.fields[position].type, of: source, &waiting)
                parts.fields[position].type = type
            }
            types[index] = AvroType(types[index].kind, parts)
        }
        return result
    }

    /// The index of a type's copy. A new copy is added to `waiting`.
    private mutating func reserve(
        _ index: AvroSchema.Index, of source: SchemaImport<AvroSchema>,
        _ waiting: inout [AvroSchema.Index]
    ) -> AvroSchema.Index {
        let type = source.schema[index]
        let origin = type.parts.origin ?? source.origin
        let key = type.parts.name.map { Key(origin: origin, name: $0.full.exact) }
        if let key, let known = copies[key] { return known }
        let copy = add(type)
        if let key { copies[key] = copy }
        waiting.append(copy)
        return copy
    }
}

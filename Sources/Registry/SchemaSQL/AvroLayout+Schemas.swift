internal import ApusPrimitives
package import ApusSQL
package import ApusSchemas

extension AvroLayout {
    /// nil unless the schema is an Avro record with few levels and parts, which a recursive one is not.
    package convenience init?(_ schema: ParsedSchema) {
        guard let avro = schema.format as? AvroSchema, avro[avro.root].kind == .record else {
            return nil
        }
        var partsLeft = 2000
        func shape(of index: AvroSchema.Index, depth: Int) -> Shape? {
            partsLeft -= 1
            guard partsLeft > 0, depth < 12 else { return nil }
            let type = avro[index]
            let inner = type.parts.children + type.parts.fields.map(\.type)
            let parts = inner.compactMap { shape(of: $0, depth: depth + 1) }
            return parts.count == inner.count ? Shape(type, parts: parts) : nil
        }
        guard case .record(let shapes, let names)? = shape(of: avro.root, depth: 0) else {
            return nil
        }
        self.init(fields: Array(zip(names, shapes)))
    }
}

extension AvroLayout.Shape {
    fileprivate init(_ type: AvroType, parts: [Self]) {
        switch (type.kind, type.logical) {
        case (.null, _): self = .null
        case (.boolean, _): self = .boolean
        case (.int, .date?): self = .date
        case (.int, let logical): self = logical == nil ? .int : .opaque(.int)
        case (.long, .timestamp(digits: 3, _)?): self = .timestamp
        case (.long, let logical): self = logical == nil ? .long : .opaque(.long)
        case (.float, _): self = .fixed(4)
        case (.double, _): self = .double
        case (.string, _): self = .string
        case (.bytes, _): self = .bytes
        case (.fixed, _): self = .fixed(type.parts.size)
        case (.enumeration, _): self = .enumeration(type.parts.symbols.map { Bytes($0) })
        case (.union, _): self = .union(parts)
        case (.record, _): self = .record(parts, names: type.parts.fields.map(\.name))
        case (.array, _): self = .blocks(parts[0], isMap: false)
        case (.map, _): self = .blocks(.record([.string, parts[0]], names: []), isMap: true)
        }
    }
}

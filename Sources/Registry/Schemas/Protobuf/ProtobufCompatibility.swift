/// Finds why one Protobuf schema cannot read another's data. Fields match by number.
///
/// It compares each message of the writer's file with the reader's of that name, and then the
/// messages that their fields lead to, wherever those are declared. Each pair is compared once.
struct ProtobufCompatibility {
    private let reader: ProtobufSchema
    private let writer: ProtobufSchema
    private let options: CompatibilityOptions
    private(set) var budget: SchemaBudget
    private var pending: [(reader: MessageLayout, writer: MessageLayout)] = []
    private var seen: Set<[ObjectIdentifier]> = []
    private var found: [CompatibilityProblem] = []

    init(
        reader: ProtobufSchema, writer: ProtobufSchema, options: CompatibilityOptions,
        budget: SchemaBudget
    ) {
        (self.reader, self.writer, self.options, self.budget) = (reader, writer, options, budget)
    }

    mutating func run() throws(SchemaError) -> [CompatibilityProblem] {
        if reader.file.package != writer.file.package {
            let (old, new) = oldAndNew(reader.file.package, writer.file.package)
            report(
                "PACKAGE_CHANGED", at: "", "the package was '\(old)' and is now '\(new)'",
                remedy: "keep the package")
        }
        let readable = Set(reader.declaredMessages.map(\.name))
        let groups = Set(
            writer.types.messages.values.flatMap(\.fields).filter(\.isLikeGroup).map(
                \.typeName))
        try budget.spend(readable.count + writer.types.count)
        // A message that is missing, or belongs to a removed field, takes those inside it along.
        var missing: [Int32]?
        for (name, path) in writer.declaredMessages {
            guard let written = writer.types.messages[name], missing.map(path.starts(with:)) != true
            else { continue }
            let counterpart = reader.file.package.qualifying(written.localName)
            if readable.contains(counterpart), let read = reader.types.messages[counterpart] {
                if !written.isMapEntry { compareLater(read, written) }
                continue
            }
            missing = path
            if written.isMapEntry || groups.contains(name) { continue }
            report(
                "MESSAGE_REMOVED", at: "/\(written.localName)",
                "\(options.reader) lacks this message, and records of \(options.writer) may be of its type",
                remedy: options.readerIsNew
                    ? "keep the message, even if nothing uses it" : "declare it in an import")
        }
        var next = 0
        while next < pending.count {
            try compare(pending[next].reader, pending[next].writer)
            next += 1
        }
        return found
    }

    private func oldAndNew<Value>(_ read: Value, _ written: Value) -> (Value, Value) {
        options.readerIsNew ? (written, read) : (read, written)
    }

    private mutating func report(_ rule: String, at path: String, _ message: String, remedy: String)
    {
        guard found.count < budget.limits.problems else { return }
        found.append(CompatibilityProblem(rule, at: path, message, remedy: remedy))
    }

    private mutating func compareLater(_ read: MessageLayout, _ written: MessageLayout) {
        if seen.insert([ObjectIdentifier(read), ObjectIdentifier(written)]).inserted {
            pending.append((read, written))
        }
    }

    private mutating func compare(_ read: MessageLayout, _ written: MessageLayout)
        throws(SchemaError)
    {
        try budget.spend(1 + read.fields.count + written.fields.count)
        for field in read.fields {
            let path = "/\(read.localName)/\(field.name)"
            try budget.spend(path.utf8.count / 256)
            if let other = written.fieldsByNumber[field.number] {
                try compareTypes(field, other, at: path)
                compareLabels(field, other, at: path)
            } else if field.label == .required {
                reportRequired(isInNew: options.readerIsNew, field, at: path)
            }
        }
        for field in written.required where read.fieldsByNumber[field.number] == nil {
            reportRequired(
                isInNew: !options.readerIsNew, field, at: "/\(written.localName)/\(field.name)")
        }
        compareOneofs(read, written)
    }

    private mutating func reportRequired(isInNew: Bool, _ field: FieldLayout, at path: String) {
        report(
            isInNew ? "REQUIRED_FIELD_ADDED" : "REQUIRED_FIELD_REMOVED", at: path,
            "only the \(isInNew ? "new" : "old") schema requires field \(field.number)",
            remedy: isInNew ? "make it optional" : "keep the field as it was")
    }

    private mutating func compareTypes(_ read: FieldLayout, _ written: FieldLayout, at path: String)
        throws(SchemaError)
    {
        var rule = "FIELD_KIND_CHANGED"
        if let family = Self.family(of: read), let other = Self.family(of: written) {
            if family == other { return }
            rule = "FIELD_SCALAR_KIND_CHANGED"
        } else if read.kind == written.kind {
            let (first, second) = (
                try reader.types.message(of: read), try writer.types.message(of: written)
            )
            // A message may move to another file or package, and a map may be renamed.
            if first.localName == second.localName || first.isMapEntry || second.isMapEntry {
                return compareLater(first, second)
            }
            rule = "FIELD_NAMED_TYPE_CHANGED"
        }
        let (old, new) = oldAndNew(read, written)
        report(
            rule, at: path,
            "field \(read.number) was \(Self.type(of: old)) and is now \(Self.type(of: new))",
            remedy: "keep its type, or reserve \(read.number) and give the field a new number")
    }

    private static func type(of field: FieldLayout) -> String {
        guard field.kind == .group else { return field.typeName }
        return "the \(field.isLikeGroup ? "group" : "delimited") \(field.typeName)"
    }

    /// nil for a message.
    private static func family(of field: FieldLayout) -> ProtobufScalar? {
        if case .scalar(let scalar) = field.kind {
            scalar.family
        } else {
            field.isMessage ? nil : .int64
        }
    }

    private mutating func compareLabels(
        _ read: FieldLayout, _ written: FieldLayout, at path: String
    ) {
        guard read.label != written.label else { return }
        // Repeated numbers may be packed, and a field that is not repeated skips those.
        let isWritten = read.label != nil && written.label != nil
        if read.isNumeric, written.isNumeric, isWritten || written.isRepeated {
            let (old, new) = oldAndNew(
                read.label?.rawValue ?? "singular", written.label?.rawValue ?? "singular")
            report(
                "FIELD_NUMERIC_LABEL_CHANGED", at: path,
                "field \(read.number) was \(old) and is now \(new)",
                remedy: "keep its label, or reserve \(read.number) and give the field a new number")
        } else if read.label == .required {
            reportRequired(isInNew: options.readerIsNew, read, at: path)
        }
    }

    private mutating func compareOneofs(_ read: MessageLayout, _ written: MessageLayout) {
        // For each of the reader's oneofs, its first field that the writer has too.
        var firsts: [Int: FieldLayout] = [:]
        // The writer's oneofs of which the reader has a field in a oneof.
        var kept: Set<Int> = []
        for field in read.fields {
            guard let oneof = field.oneof, let other = written.fieldsByNumber[field.number] else {
                continue
            }
            if let old = other.oneof { kept.insert(old) }
            guard let first = firsts[oneof] else {
                firsts[oneof] = other
                continue
            }
            if other.oneof != nil, other.oneof == first.oneof { continue }
            let isNew = other.oneof == nil && first.oneof == nil
            report(
                isNew ? "MULTIPLE_FIELDS_MOVED_TO_ONEOF" : "FIELD_MOVED_TO_EXISTING_ONEOF",
                at: "/\(read.localName)/\(read.oneofs[oneof])",
                "\(options.writer) may set both \(first.name) and \(other.name), and \(options.reader) keeps only one",
                remedy: options.readerIsNew
                    ? "give the oneof fields with new numbers" : "keep both in one oneof")
        }
        for field in written.fields where read.fieldsByNumber[field.number] == nil {
            guard let oneof = field.oneof, kept.contains(oneof) else { continue }
            report(
                "ONEOF_FIELD_REMOVED",
                at: "/\(written.localName)/\(written.oneofs[oneof])/\(field.name)",
                "\(options.reader) lacks field \(field.number), and would take the oneof for empty when it is set",
                remedy: options.readerIsNew
                    ? "keep the field, and mark it deprecated" : "add the field outside the oneof")
        }
    }
}

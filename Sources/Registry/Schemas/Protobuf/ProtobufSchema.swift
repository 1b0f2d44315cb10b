package import ApusJSONText
package import ApusPrimitives

/// A `.proto` file, linked with its imports. Immutable.
///
/// It is given as text, or as a `FileDescriptorProto` in base64. Data is converted by Protobuf's
/// own mapping to JSON.
package final class ProtobufSchema: SchemaFormat {
    let file: ProtoFile
    package let types: ProtobufTypes
    /// The names that a file gets by importing this one.
    private let exports: ProtobufSymbols
    /// Its references, and theirs, by import path. A file may import any of them.
    private let references: [ExactString: ProtobufSchema]

    package convenience init(
        parsing text: String, imports: [SchemaImport<ProtobufSchema>], budget: inout SchemaBudget
    ) throws {
        var references = Dictionary(imports.map { ($0.name.exact, $0.schema) }) { first, _ in first
        }
        for item in imports {
            try budget.spend(item.schema.references.count)
            references.merge(item.schema.references) { known, _ in known }
        }
        var text = text
        if let descriptor = Self.descriptor(in: text) {
            // The registry stores text. Going through it now shows that it can be read again.
            let file = try DescriptorReader.read(descriptor, &budget)
            let linked = try ProtobufSchema(file, references: references, budget: &budget)
            text = ProtoPrinter.text(of: linked.file, .qualified)
        }
        try self.init(try ProtoParser.parse(text, &budget), references: references, budget: &budget)
    }

    /// - Parameter isBuiltIn: its imports are all in `references`, and its options are not interpreted.
    init(
        _ parsed: ProtoFile, references: [ExactString: ProtobufSchema], isBuiltIn: Bool = false,
        budget: inout SchemaBudget
    ) throws(SchemaError) {
        var imported: ProtobufSymbols = [:]
        var exports: ProtobufSymbols = [:]
        var importedTypes = ProtobufTypes()
        for item in parsed.imports {
            guard
                let other = references[item.path]
                    ?? (isBuiltIn ? nil : BuiltInImports.all[item.path])
            else {
                // Serializers do not know such a file, and send no reference for it.
                if item.kind == .option { continue }
                let path = item.path.abridged.printable
                throw SchemaError(
                    .invalidReference, "the import \"\(path)\" needs a reference of that name")
            }
            // The tables stay in memory, so an entry costs more than its time.
            try budget.spend(1 + 4 * (other.exports.count + other.types.count))
            imported.merge(other.exports) { known, _ in known }
            if item.kind == .public { exports.merge(other.exports) { known, _ in known } }
            importedTypes.add(other.types)
        }

        var file = parsed
        var linker = ProtobufLinker(for: file, imported: imported, budget: budget)
        do {
            defer { budget = linker.budget }
            try linker.link(&file)
        }
        var types = linker.types
        types.add(importedTypes)
        if !isBuiltIn {
            var all = BuiltInImports.descriptorTypes(for: file.edition)
            all.add(types)
            var interpreter = OptionInterpreter(all, visible: linker.visible, budget: budget)
            defer { budget = interpreter.budget }
            do {
                try interpreter.interpret(&file)
            } catch {
                throw error.kind == .invalidData
                    ? SchemaError(.invalidSchema, "an option is \(error)") : error
            }
        }
        (self.file, self.types, self.references) = (file, types, references)
        self.exports = exports.merging(linker.declared) { _, own in own }
    }

    /// nil unless the text is base64. A declaration has a brace or a semicolon, so it never is.
    private static func descriptor(in text: String) -> Bytes? {
        if text.utf8.contains(where: { $0 == UInt8(ascii: ";") || $0 == UInt8(ascii: "{") }) {
            return nil
        }
        let digits = String(decoding: text.utf8.filter { $0 > 0x20 }, as: UTF8.self)
        return digits.isEmpty ? nil : Base64.decode(digits).map { Bytes($0) }
    }

    package var printed: String { ProtoPrinter.text(of: file, .written) }
    package var normalized: String { ProtoPrinter.text(of: file, .normal) }
    package var lookupForm: String { ProtoPrinter.text(of: file, .lookup) }
    package var serialized: String? { Base64.encode(DescriptorWriter.bytes(of: file)) }

    package var name: String? {
        (file.messages.first?.name ?? file.enums.first?.name).map(file.package.qualifying)
    }

    package func problems(
        reading writer: ProtobufSchema, options: CompatibilityOptions, budget: inout SchemaBudget
    ) throws -> [CompatibilityProblem] {
        var check = ProtobufCompatibility(
            reader: self, writer: writer, options: options, budget: budget)
        defer { budget = check.budget }
        return try check.run()
    }

    // MARK: Messages

    /// The messages that the file declares, outer ones first.
    var declaredMessages: [(name: String, path: [Int32])] {
        var found: [(name: String, path: [Int32])] = []
        func add(_ messages: [ProtoMessage], in scope: String, at path: [Int32]) {
            for index in messages.indices {
                let (name, path) = (scope.qualifying(messages[index].name), path + [Int32(index)])
                found.append((name, path))
                add(messages[index].messages, in: name, at: path)
            }
        }
        add(file.messages, in: file.package, at: [])
        return found
    }

    package func messagePath(named name: String) -> [Int32]? {
        guard name.utf8.allSatisfy({ $0 < 0x80 }) else { return nil }
        let all = declaredMessages
        let full = name.hasPrefix(".") ? String(name.dropFirst()) : name
        for wanted in [full, file.package.qualifying(name)] {
            if let found = all.first(where: { $0.name == wanted }) { return found.path }
        }
        let similar = all.filter { $0.name.hasSuffix(".\(name)") }
        return similar.count == 1 ? similar[0].path : nil
    }

    package func message(at path: [Int32]) throws(SchemaError) -> MessageLayout {
        var (name, messages) = (file.package, file.messages)
        for index in path.map(Int.init) {
            // No record is the entry of a map. A writer that seems to name one does not count them.
            if messages.indices.contains(index), messages[index].isMapEntry {
                messages.removeAll(where: \.isMapEntry)
            }
            guard messages.indices.contains(index) else {
                throw SchemaError(.invalidData, "the schema has no message at the path \(path)")
            }
            (name, messages) = (name.qualifying(messages[index].name), messages[index].messages)
        }
        guard let message = types.messages[name] else {
            throw SchemaError(.invalidData, "no message is named")
        }
        return message
    }

    package func encode(_ value: JSONValue, options: DataOptions, budget: inout SchemaBudget) throws
        -> [UInt8]
    {
        var encoder = ProtobufEncoder(types: types, budget: budget)
        defer { budget = encoder.budget }
        return try encoder.message(value, as: try message(at: options.message), depth: 0)
    }

    package func decode(_ data: Bytes, options: DataOptions, budget: inout SchemaBudget) throws
        -> [UInt8]
    {
        try ProtobufDecoder.json(
            data, as: try message(at: options.message), types, isForQueries: options.isForQueries,
            &budget)
    }
}

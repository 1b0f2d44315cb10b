internal import ApusJSONText
internal import ApusPrimitives

/// Prints a schema with its members in the order of Java's Avro, which Confluent's registry stores.
///
/// Nothing is dropped but layout: docs, defaults, aliases and properties stay. Types of references
/// are printed as names. The text is nested no deeper than the one that was parsed.
struct AvroPrinter: ~Copyable {
    enum Form {
        case printed
        /// Also sorts aliases, properties, and the members of their values and of defaults.
        case normalized
        /// Also drops `avro.java.string`, which Java's code generator adds.
        case lookup
    }

    private let schema: AvroSchema
    private let form: Form
    private var output = JSONWriter()
    private var printed: Set<AvroSchema.Index> = []

    private init(_ schema: AvroSchema, _ form: Form) { (self.schema, self.form) = (schema, form) }

    static func text(of schema: AvroSchema, _ form: Form) -> String {
        var printer = AvroPrinter(schema, form)
        printer.write(schema.root, in: "")
        return printer.finish()
    }

    private consuming func finish() -> String { output.finishText() }

    private mutating func write(_ index: AvroSchema.Index, in namespace: String) {
        let type = schema[index]
        if let name = type.parts.name {
            guard type.parts.origin == nil, printed.insert(index).inserted else {
                return output.write(reference(to: name, in: namespace))
            }
            return define(type, name, in: namespace)
        }
        if type.kind == .union {
            output.beginArray()
            for branch in type.parts.children { write(branch, in: namespace) }
            return output.endArray()
        }
        let properties = properties(type.parts.notes)
        if properties.isEmpty, type.parts.children.isEmpty {
            return output.write(type.kind.rawValue)
        }
        output.beginObject()
        member("type", type.kind.rawValue)
        if let element = type.parts.children.first {
            output.name(type.kind == .array ? "items" : "values")
            write(element, in: namespace)
        }
        write(properties)
        output.endObject()
    }

    private mutating func define(_ type: AvroType, _ name: AvroName, in outer: String) {
        output.beginObject()
        member("type", type.parts.isError ? "error" : type.kind.rawValue)
        member("name", name.short)
        if name.namespace.exact != outer.exact { member("namespace", name.namespace) }
        member("doc", type.parts.notes.doc)
        if type.kind == .record {
            output.name("fields")
            output.beginArray()
            for position in type.parts.fields.indices {
                output.beginObject()
                member("name", type.parts.fields[position].name)
                output.name("type")
                write(type.parts.fields[position].type, in: name.namespace)
                end(type.parts.fields[position])
            }
            output.endArray()
        }
        end(type, name)
    }

    private mutating func end(_ field: AvroField) {
        member("doc", field.notes.doc)
        if let value = field.defaultValue {
            output.member("default", form == .printed ? value : value.sortedByName)
        }
        member("order", field.order)
        write(aliases: field.notes.aliases)
        write(properties(field.notes))
        output.endObject()
    }

    private mutating func end(_ type: AvroType, _ name: AvroName) {
        if type.kind == .enumeration {
            output.member("symbols", JSONValue.array(type.parts.symbols.map(JSONValue.string)))
            member("default", type.parts.defaultSymbol.map { type.parts.symbols[$0] })
        } else if type.kind == .fixed {
            output.member("size", JSONValue.integer(type.parts.size))
        }
        write(properties(type.parts.notes))
        let aliases = type.parts.notes.aliases.map { full in
            let alias = AvroName(full, in: "")
            if alias.namespace.exact == name.namespace.exact { return alias.short }
            return "\(alias.namespace).\(alias.short)"
        }
        write(aliases: aliases)
        output.endObject()
    }

    /// The shortest text that means this type inside `namespace`.
    private func reference(to name: AvroName, in namespace: String) -> String {
        if name.namespace.exact == namespace.exact {
            let kind = AvroType.Kind(rawValue: name.short)
            return kind.map(AvroType.Kind.primitives.contains) == true ? name.full : name.short
        }
        let isHidden = name.namespace.isEmpty && schema.defined["\(namespace).\(name.short)"] != nil
        return isHidden ? ".\(name.short)" : name.full
    }

    private func properties(_ notes: AvroNotes) -> [JSONMember] {
        guard form != .printed else { return Array(notes.properties) }
        let sorted = JSONValue.object(notes.properties).sortedByName.members ?? JSONMembers()
        return sorted.filter { form != .lookup || $0.name != "avro.java.string" }
    }

    private mutating func write(_ properties: [JSONMember]) {
        for property in properties { output.member(property.name, property.value) }
    }

    private mutating func write(aliases: [String]) {
        if aliases.isEmpty { return }
        let names = form == .printed ? aliases : aliases.exactSet.sortedTexts
        output.member("aliases", JSONValue.array(names.map(JSONValue.string)))
    }

    /// Writes nothing for nil.
    private mutating func member(_ name: String, _ text: String?) {
        if let text { output.member(name, JSONValue.string(text)) }
    }
}

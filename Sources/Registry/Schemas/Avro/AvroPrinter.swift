internal import ApusJSONText
internal import ApusPrimitives

/// Prints a schema with its members in the order of Java's Avro, which Confluent's registry stores.
///
/// The forms that are stored drop nothing but layout, and print the types of references as names.
/// No form is nested deeper than a text that was parsed.
struct AvroPrinter: ~Copyable {
    enum Form: Comparable {
        case printed
        /// Also sorts aliases, properties, and the members of their values and of defaults.
        case normalized
        /// Also applies `AvroJavaSpelling`, and ignores which text defines a type. Named types are
        /// numbered by their first use and listed after the root, because they can chain without limit.
        case identity
        /// Also drops `avro.java.string`, which Java's code generator adds.
        case lookup
    }

    private let schema: AvroSchema
    private let form: Form
    private var output = JSONWriter()
    private var printed: Set<AvroSchema.Index> = []
    /// The named types of the forms that list them.
    private var listed: [(type: AvroType, name: AvroName)] = []
    private var numbers: [AvroSchema.Index: Int] = [:]

    private init(_ schema: AvroSchema, _ form: Form) { (self.schema, self.form) = (schema, form) }

    static func text(of schema: AvroSchema, _ form: Form) -> String {
        var printer = AvroPrinter(schema, form)
        printer.write(schema.root, in: "")
        var (text, next, namespace) = (printer.flush(), 0, "")
        while next < printer.listed.count {
            let (type, name) = printer.listed[next]
            printer.define(type, name, in: namespace)
            text += printer.flush()
            (next, namespace) = (next + 1, name.namespace)
        }
        return text
    }

    private mutating func flush() -> String { exchange(&output, with: JSONWriter()).finishText() }

    private mutating func writeNumber(of index: AvroSchema.Index, _ name: AvroName) {
        let number = numbers[index] ?? listed.count
        if numbers.updateValue(number, forKey: index) == nil {
            listed.append((schema[index], name))
        }
        output.write("#\(number)")
    }

    private mutating func write(_ index: AvroSchema.Index, in namespace: String) {
        let type = schema[index]
        if let name = type.parts.name {
            if form >= .identity { return writeNumber(of: index, name) }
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
        let properties = properties(of: type)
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
        if let value = form < .identity ? field.defaultValue : schema.defaultJSON(of: field) {
            // Every digit counts in the default of a decimal or a long.
            let types = [field.type] + schema[field.type].parts.children.prefix(1)
            let rounds = types.contains { schema[$0].isFloatingPoint }
            output.member("default", spelled(value, rounds: rounds))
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
        write(properties(of: type))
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

    private func spelled(_ value: JSONValue, rounds: Bool = true) -> JSONValue {
        if form == .printed { return value }
        if form == .normalized { return value.sortedByName }
        return AvroJavaSpelling.numbers(in: value, rounds: rounds).sortedByName
    }

    private func properties(of type: AvroType) -> [JSONMember] {
        properties(type.parts.notes).filter {
            form < .identity || !AvroJavaSpelling.droppedMembers.contains($0.name.exact)
        }
    }

    private func properties(_ notes: AvroNotes) -> [JSONMember] {
        guard form != .printed else { return Array(notes.properties) }
        let sorted = spelled(.object(notes.properties)).members ?? JSONMembers()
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

internal import ApusJSONText
internal import ApusPrimitives

/// Turns the JSON of an Avro schema into a table of types. It recurses as deep as the JSON is nested.
///
/// A name must be defined before it is used, here or in a reference. An error's path names fields.
struct AvroParser {
    typealias Index = AvroSchema.Index

    /// A name is copied wherever its type is used.
    private static let longestName = 1024

    var budget: SchemaBudget
    private(set) var table: AvroTypeTable
    private(set) var defined: [ExactString: Index] = [:]
    /// The first name that Avro's rules forbid.
    private(set) var flaw: SchemaError?
    /// The full names that were found in references.
    private var imported: [ExactString: Index] = [:]

    init(imports: [SchemaImport<AvroSchema>], budget: SchemaBudget) {
        (table, self.budget) = (AvroTypeTable(imports: imports), budget)
    }

    mutating func type(_ json: JSONValue, in namespace: String) throws(SchemaError) -> Index {
        try budget.spend()
        switch json {
        case .string(let name): return try type(named: name, in: namespace, AvroNotes())
        case .array(let branches): return try union(branches, in: namespace)
        case .object(let members):
            switch try text("type", in: members) {
            case "record", "error": return try record(members, in: namespace)
            case "enum": return try enumeration(members, in: namespace)
            case "fixed": return try fixed(members, in: namespace)
            case "array": return try container(.array, of: "items", members, in: namespace)
            case "map": return try container(.map, of: "values", members, in: namespace)
            case let name:
                return try type(named: name, in: namespace, notes(members, besides: ["type"]))
            }
        default: throw invalid("a type is a name, an object or an array, not \(json.kind)")
        }
    }

    private mutating func type(named text: String, in namespace: String, _ notes: AvroNotes)
        throws(SchemaError) -> Index
    {
        if let kind = AvroType.Kind(rawValue: text), AvroType.Kind.primitives.contains(kind) {
            return table.add(AvroType(kind, AvroType.Parts(notes: notes)))
        }
        try budget.spend(namespace.utf8.count / 16)
        for name in [AvroName(text, in: namespace).full, AvroName(text, in: "").full] {
            if let index = defined[name] ?? imported[name] { return index }
            if let index = try table.imported(name, budget: &budget) {
                imported[name] = index
                return index
            }
        }
        let known = AvroType.Kind.primitives.map(\.rawValue) + defined.keys.prefix(200).map(\.text)
        let hint = NearestName.find(text, among: known.sorted()).map { "did you mean '\($0)'?" }
        throw invalid(
            "the type '\(text.abridged)' is unknown; "
                + (hint ?? "define it before its first use, or add a reference to it"))
    }

    private mutating func container(
        _ kind: AvroType.Kind, of member: String, _ members: JSONMembers, in namespace: String
    ) throws(SchemaError) -> Index {
        guard let json = members[member] else {
            throw invalid("the \(kind.rawValue) has no \"\(member)\"")
        }
        let element = try type(json, in: namespace)
        let notes = notes(members, besides: ["type", member])
        return table.add(AvroType(kind, AvroType.Parts(children: [element], notes: notes)))
    }

    private mutating func union(_ branches: [JSONValue], in namespace: String) throws(SchemaError)
        -> Index
    {
        var children: [Index] = []
        for branch in branches { children.append(try type(branch, in: namespace)) }
        return try addUnion(of: children)
    }

    private mutating func addUnion(of children: [Index]) throws(SchemaError) -> Index {
        var parts = AvroType.Parts(children: children)
        for (position, child) in children.enumerated() {
            let branch = table.types[child]
            if branch.kind == .union { throw invalid("a union cannot directly contain a union") }
            guard parts.positions.updateValue(position, forKey: branch.label.exact) == nil else {
                throw invalid("the union contains \(branch.title) twice")
            }
        }
        return table.add(AvroType(.union, parts))
    }

    // MARK: Named types

    private mutating func record(_ members: JSONMembers, in outer: String) throws(SchemaError)
        -> Index
    {
        let index = try define(.record, members, besides: ["fields"], in: outer)
        guard let list = members["fields"]?.elements else {
            throw invalid("\(table.types[index].title) needs an array \"fields\"")
        }
        let namespace = table.types[index].parts.name?.namespace ?? ""
        var fields: [AvroField] = []
        for json in list {
            let (name, members, written) = try head(ofField: json)
            do {
                // As an argument of `field`, this call would copy the whole table for each field.
                let type = try type(written, in: namespace)
                fields.append(try field(name, of: type, members))
            } catch {
                throw error.within(name)
            }
        }
        return try complete(index, fields: fields, isError: members["type"]?.text == "error")
    }

    private mutating func complete(_ index: Index, fields: [AvroField], isError: Bool)
        throws(SchemaError) -> Index
    {
        var parts = table.types[index].parts
        (parts.fields, parts.isError) = (fields, isError)
        parts.positions = try positions(of: fields.map(\.name), "field", in: index)
        table.types[index] = AvroType(.record, parts)
        return index
    }

    private func head(ofField json: JSONValue) throws(SchemaError) -> (
        name: String, members: JSONMembers, type: JSONValue
    ) {
        guard let members = json.members else {
            throw invalid("a field is an object, not \(json.kind)")
        }
        let name = try text("name", in: members)
        guard let type = members["type"] else {
            throw invalid("the field has no \"type\"").within(name)
        }
        return (name, members, type)
    }

    private func field(_ name: String, of type: Index, _ members: JSONMembers) throws(SchemaError)
        -> AvroField
    {
        let order = try optionalText("order", in: members)?.lowercased() ?? "ascending"
        guard ["ascending", "descending", "ignore"].contains(order) else {
            throw invalid("\"order\" must be ascending, descending or ignore")
        }
        var notes = notes(members, besides: ["name", "type", "doc", "default", "order", "aliases"])
        notes.doc = members["doc"]?.text
        notes.aliases = try texts("aliases", in: members) ?? []
        return AvroField(
            name: name, type: type, defaultValue: members["default"],
            order: order == "ascending" ? nil : order, notes: notes)
    }

    private mutating func enumeration(_ members: JSONMembers, in outer: String) throws(SchemaError)
        -> Index
    {
        let index = try define(.enumeration, members, besides: ["symbols", "default"], in: outer)
        var parts = table.types[index].parts
        let title = table.types[index].title
        guard let symbols = try texts("symbols", in: members) else {
            throw invalid("\(title) needs an array \"symbols\"")
        }
        (parts.symbols, parts.positions) = (
            symbols, try positions(of: symbols, "symbol", in: index)
        )
        if let symbol = try optionalText("default", in: members) {
            guard let position = parts.positions[symbol] else {
                throw invalid("the default '\(symbol.abridged)' is not a symbol of \(title)")
            }
            parts.defaultSymbol = position
        }
        table.types[index] = AvroType(.enumeration, parts)
        return index
    }

    private mutating func fixed(_ members: JSONMembers, in outer: String) throws(SchemaError)
        -> Index
    {
        let index = try define(.fixed, members, besides: ["size"], in: outer)
        guard let size = members["size"]?.index else {
            throw invalid("\(table.types[index].title) needs a \"size\" of 0 or more")
        }
        var parts = table.types[index].parts
        parts.size = Int(size)
        table.types[index] = AvroType(.fixed, parts)
        return index
    }

    /// Adds a named type without its contents, so that they can refer to it.
    private mutating func define(
        _ kind: AvroType.Kind, _ members: JSONMembers, besides own: [String], in outer: String
    ) throws(SchemaError) -> Index {
        let namespace = try optionalText("namespace", in: members) ?? outer
        let name = AvroName(try text("name", in: members), in: namespace)
        try check(name.short, "name")
        guard name.full.utf8.count <= Self.longestName else {
            throw SchemaError(.tooLarge, "a name has more than \(Self.longestName) bytes")
        }
        if AvroType.Kind(rawValue: name.full).map(AvroType.Kind.primitives.contains) == true {
            throw invalid("a type cannot be named '\(name.full)', like a primitive type")
        }
        guard defined[name.full] == nil, imported[name.full] == nil else {
            throw invalid(
                "'\(name.full.abridged)' is defined twice; use just its name the second time")
        }
        var notes = notes(members, besides: ["type", "name", "namespace", "doc", "aliases"] + own)
        notes.doc = members["doc"]?.text
        let aliases = try texts("aliases", in: members) ?? []
        try budget.spend((1 + aliases.count) * (1 + name.namespace.utf8.count / 4))
        notes.aliases = aliases.map { AvroName($0, in: name.namespace).full }
        let index = table.add(AvroType(kind, AvroType.Parts(name: name, notes: notes)))
        defined[name.full] = index
        return index
    }

    private mutating func positions(of names: [String], _ what: String, in index: Index)
        throws(SchemaError) -> [ExactString: Int]
    {
        var positions: [ExactString: Int] = [:]
        for (position, name) in names.enumerated() {
            try check(name, what)
            guard positions.updateValue(position, forKey: name.exact) == nil else {
                let title = table.types[index].title
                throw invalid("\(title) has the \(what) '\(name.abridged)' twice")
            }
        }
        return positions
    }

    /// Like Java, this allows the letters of any script, and any namespace.
    private mutating func check(_ name: String, _ what: String) throws(SchemaError) {
        if name.isEmpty { throw invalid("a \(what) is empty") }
        guard name.utf8.count <= Self.longestName else {
            throw SchemaError(.tooLarge, "a \(what) has more than \(Self.longestName) bytes")
        }
        guard flaw == nil, !AvroName.isAllowed(name) else { return }
        flaw = invalid(
            "the \(what) '\(name.abridged)' may have only letters, digits and _, and no digit first"
        )
    }

    // MARK: Members

    private func notes(_ members: JSONMembers, besides known: [String]) -> AvroNotes {
        let others = members.filter { !known.contains(exactly: $0.name) }
        return AvroNotes(properties: JSONMembers(others.map { ($0.name, $0.value) }))
    }

    private func text(_ name: String, in members: JSONMembers) throws(SchemaError) -> String {
        guard let text = try optionalText(name, in: members) else {
            throw invalid("\"\(name)\" is missing")
        }
        return text
    }

    private func optionalText(_ name: String, in members: JSONMembers) throws(SchemaError)
        -> String?
    {
        guard let value = members[name], !value.isNull else { return nil }
        guard let text = value.text else {
            throw invalid("\"\(name)\" must be a string, not \(value.kind)")
        }
        return text
    }

    private func texts(_ name: String, in members: JSONMembers) throws(SchemaError) -> [String]? {
        guard let value = members[name], !value.isNull else { return nil }
        let texts = value.elements?.compactMap(\.text)
        guard let texts, texts.count == value.elements?.count else {
            throw invalid("\"\(name)\" must be an array of strings")
        }
        return texts
    }

    private func invalid(_ message: String) -> SchemaError { SchemaError(.invalidSchema, message) }
}

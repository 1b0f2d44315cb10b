internal import ApusJSONText
internal import ApusPrimitives

/// Turns a schema's document, and those of its references, into one graph. It does not recurse.
///
/// It reads every subschema first, which finds all ids and anchors, and then follows each `$ref`.
struct JSONSchemaReader {
    /// A value in a document, which may be a schema or lead to one.
    struct Place {
        let value: JSONValue
        let parent: Int?
        let step: String
        /// Its parent's, until its own `$id` has been read.
        var resource: Int
        var node: Int?
    }

    /// A document, or a part of one with an `$id`.
    struct Resource {
        let uri: String
        let root: Int
        let document: Int
        let draft: JSONSchemaDraft
    }

    struct Reference {
        let keyword: String
        let text: String
        let place: Int
    }

    private struct Step: Hashable {
        let parent: Int
        let name: ExactString
    }

    /// What a node takes from the budget. It stays in memory, so it costs more than its time.
    private static let stepsPerNode = 16

    var budget: SchemaBudget
    var graph = JSONSchemaGraph()
    var places: [Place] = []
    var resources: [Resource] = []
    /// For each resource, the nodes that have a name in it.
    var anchors: [[ExactString: Int]] = []
    var references: [Reference] = []
    private var children: [Step: Int] = [:]
    private var unread = Queue<Int>()
    /// For each document, the resources that it declares and those that its references name.
    private var local: [[ExactString: Int]] = []
    /// The resources of all documents.
    private var global: [ExactString: Int] = [:]

    static func graph(of document: JSONSchema.Document, _ budget: inout SchemaBudget)
        throws(SchemaError)
        -> JSONSchemaGraph
    {
        var reader = JSONSchemaReader(budget: budget)
        defer { budget = reader.budget }
        try reader.read(document)
        return reader.graph
    }

    /// Why `value` is not a schema of the draft, if it is not. References are not followed.
    static func flaw(of value: JSONValue, as draft: JSONSchemaDraft, _ budget: inout SchemaBudget)
        throws(SchemaError) -> String?
    {
        var reader = JSONSchemaReader(budget: budget)
        defer { budget = reader.budget }
        do {
            _ = try reader.add(value, named: "", draft: draft)
            try reader.readAll()
            return nil
        } catch {
            guard error.kind == .invalidSchema else { throw error }
            return error.description
        }
    }

    private init(budget: SchemaBudget) { self.budget = budget }

    private mutating func read(_ first: JSONSchema.Document) throws(SchemaError) {
        graph.root = try add(first.value, named: "", draft: .v7)
        var documents = [first]
        var indexes = [ObjectIdentifier(first): 0]
        var next = 0
        while next < documents.count {
            for (name, other) in documents[next].imports {
                try budget.spend()
                guard indexes[ObjectIdentifier(other)] == nil else { continue }
                indexes[ObjectIdentifier(other)] = documents.count
                documents.append(other)
                _ = try add(other.value, named: SchemaURI(name).resource(from: ""), draft: .v7)
            }
            next += 1
        }
        try readAll()
        // The first places and resources are the documents', in their order.
        for (index, document) in documents.enumerated() {
            let base = resources[places[index].resource].uri
            for (name, other) in document.imports {
                guard let root = indexes[ObjectIdentifier(other)] else { continue }
                try budget.spend((name.utf8.count + base.utf8.count) / 8)
                for uri in [SchemaURI(name).resource(from: base), SchemaURI(name).resource]
                where local[index][uri] == nil {
                    local[index][uri] = places[root].resource
                }
            }
        }
        next = 0
        while next < references.count {
            try follow(references[next])
            try readAll()
            next += 1
        }
    }

    /// Adds a document, and returns its node.
    private mutating func add(_ value: JSONValue, named uri: String, draft: JSONSchemaDraft)
        throws(SchemaError) -> Int
    {
        local.append([:])
        places.append(Place(value: value, parent: nil, step: uri, resource: resources.count))
        let draft = value["$schema"]?.text.flatMap(JSONSchemaDraft.init) ?? draft
        add(Resource(uri: uri, root: places.count - 1, document: local.count - 1, draft: draft))
        return try node(at: places.count - 1)
    }

    mutating func add(_ resource: Resource) {
        places[resource.root].resource = resources.count
        local[resource.document][resource.uri] = resources.count
        if global[resource.uri] == nil { global[resource.uri] = resources.count }
        resources.append(resource)
        anchors.append([:])
        graph.dynamicAnchors.append([:])
    }

    private mutating func readAll() throws(SchemaError) {
        while let place = unread.popFirst() { try readKeywords(at: place) }
    }

    // MARK: Places

    /// The place of `value`, which is the member or element `step` of `parent`.
    mutating func place(of value: JSONValue, _ step: String, in parent: Int) -> Int {
        let key = Step(parent: parent, name: step.exact)
        if let known = children[key] { return known }
        children[key] = places.count
        places.append(
            Place(value: value, parent: parent, step: step, resource: places[parent].resource))
        return places.count - 1
    }

    /// The node of the schema at a place. A new one is read later.
    mutating func node(at place: Int) throws(SchemaError) -> Int {
        if let node = places[place].node { return node }
        try budget.spend(Self.stepsPerNode)
        if let flag = places[place].value.flag {
            return flag ? JSONSchemaGraph.anything : JSONSchemaGraph.nothing
        }
        guard places[place].value.members != nil else {
            throw invalid(
                place, "a schema is an object, true or false, not \(places[place].value.kind)")
        }
        places[place].node = graph.nodes.count
        graph.nodes.append(JSONSchemaNode())
        unread.append(place)
        return graph.nodes.count - 1
    }

    func invalid(_ place: Int, _ reason: String, as kind: SchemaError.Kind = .invalidSchema)
        -> SchemaError
    {
        var error = SchemaError(kind, reason)
        var place = places[place]
        while let parent = place.parent {
            (error, place) = (error.within(place.step), places[parent])
        }
        return error
    }

    // MARK: References

    private mutating func follow(_ reference: Reference) throws(SchemaError) {
        guard let source = places[reference.place].node else { return }
        let (uri, home) = (SchemaURI(reference.text), resources[places[reference.place].resource])
        try budget.spend(1 + (reference.text.utf8.count + home.uri.utf8.count) / 8)
        let (full, known) = (uri.resource(from: home.uri), local[home.document])
        let found =
            uri.resource.isEmpty
            ? places[reference.place].resource : known[full] ?? known[uri.resource] ?? global[full]
        guard let resource = found else {
            guard let draft = JSONSchemaDraft(uri: full) else {
                let reason =
                    "'\(uri.resource.abridged)' needs a reference of that name, because nothing is fetched"
                throw invalid(reference.place, reason, as: .invalidReference)
            }
            // A part of a meta-schema is not known, and accepts anything.
            guard uri.fragment.isEmpty else { return }
            graph.nodes[source].allOf.append(graph.nodes.count)
            return graph.nodes.append(
                JSONSchemaNode(kinds: [.object, .boolean], metaSchema: draft))
        }
        var named = try node(for: uri, in: resource)
        if named == nil {
            named = try node(for: SchemaURI(reference.text, takesShortEscapes: true), in: resource)
        }
        guard let target = named else {
            throw invalid(reference.place, "'\(reference.text.abridged)' leads to nothing")
        }
        if reference.keyword != "$ref", graph.dynamicAnchors[resource][uri.fragment] == target {
            graph.nodes[source].dynamic = (uri.fragment, target)
        } else {
            graph.nodes[source].allOf.append(target)
        }
    }

    private mutating func node(for uri: SchemaURI, in resource: Int) throws(SchemaError) -> Int? {
        guard let steps = uri.pointer else { return anchors[resource][uri.fragment] }
        var current = resources[resource].root
        for step in steps {
            let value = places[current].value
            let element = Int(step).flatMap { $0 >= 0 ? value.elements?.dropFirst($0).first : nil }
            guard let inner = value[step] ?? element else { return nil }
            current = place(of: inner, step, in: current)
        }
        return try node(at: current)
    }
}

internal import ApusJSONText
internal import ApusPrimitives

/// The keywords of one subschema. Those that its draft does not know are ignored.
extension JSONSchemaReader {
    /// A subschema that is being read.
    private struct Source {
        let place: Int
        let members: JSONMembers
        let draft: JSONSchemaDraft

        subscript(keyword: String, since first: JSONSchemaDraft = .v4) -> JSONValue? {
            draft >= first ? members[keyword] : nil
        }
    }

    mutating func readKeywords(at place: Int) throws(SchemaError) {
        guard let index = places[place].node, let members = places[place].value.members else {
            return
        }
        try readNames(at: place, members, node: index)
        let resource = places[place].resource
        let source = Source(place: place, members: members, draft: resources[resource].draft)
        var node = JSONSchemaNode(label: places[place].step.abridged, resource: resource)
        node.keywords = members
        node.hasDefault = source["default"] != nil
        for keyword in ["definitions", "$defs"] { _ = try schemas(named: keyword, in: source) }
        var keywords = ["$ref"]
        if source.draft >= .v2019 {
            keywords.append(source.draft == .v2019 ? "$recursiveRef" : "$dynamicRef")
        }
        for keyword in keywords {
            guard let text = try text(keyword, in: source) else { continue }
            references.append(Reference(keyword: keyword, text: text, place: place))
        }
        // Up to draft 7, what stands beside a reference does not count.
        if source.draft >= .v2019 || source["$ref"] == nil {
            try readValues(source, into: &node)
            try readBounds(source, into: &node)
            try readObjects(source, into: &node)
            try readArrays(source, into: &node)
            try readCombinations(source, into: &node)
        }
        if node.unevaluatedProperties != nil || node.unevaluatedItems != nil {
            graph.hasUnevaluated = true
        }
        node.weigh()
        try budget.spend(node.weight + node.required.count / 4)
        graph.nodes[index] = node
    }

    /// `$id` and the anchors.
    private mutating func readNames(at place: Int, _ members: JSONMembers, node: Int)
        throws(SchemaError)
    {
        let outer = resources[places[place].resource]
        let draft = members["$schema"]?.text.flatMap(JSONSchemaDraft.init) ?? outer.draft
        var names: [String] = []
        let counts = draft >= .v2019 || members["$ref"] == nil || places[place].parent == nil
        if counts, let id = members[draft == .v4 ? "id" : "$id"]?.text.map({ SchemaURI($0) }) {
            if !id.resource.isEmpty {
                try budget.spend((id.resource.utf8.count + outer.uri.utf8.count) / 4)
                let uri = id.resource(from: outer.uri)
                add(Resource(uri: uri, root: place, document: outer.document, draft: draft))
            }
            if id.pointer == nil { names.append(id.fragment) }
        }
        let resource = places[place].resource
        if draft >= .v2019, let name = members["$anchor"]?.text { names.append(name) }
        if draft == .v2020, let name = members["$dynamicAnchor"]?.text {
            names.append(name)
            graph.dynamicAnchors[resource][name] = node
        }
        if draft == .v2019, members["$recursiveAnchor"]?.flag == true,
            resources[resource].root == place
        {
            graph.dynamicAnchors[resource][""] = node
        }
        for name in names { anchors[resource][name] = node }
    }

    private mutating func readValues(_ source: Source, into node: inout JSONSchemaNode)
        throws(SchemaError)
    {
        if let type = source["type"] {
            let names = type.elements ?? [type]
            let kinds = names.compactMap { name in
                JSONKinds.named.first { $0.key.exact == name.text?.exact }?.value
            }
            guard kinds.count == names.count else {
                let all = JSONKinds.named.map(\.key).joined(separator: ", ")
                throw mismatch("type", in: source, "one of \(all), or a list of them")
            }
            node.kinds = JSONKinds(kinds)
        }
        for keyword in ["enum", "const"] {
            guard let given = source[keyword, since: keyword == "enum" ? .v4 : .v6] else {
                continue
            }
            guard let values = keyword == "enum" ? given.elements : [given] else {
                throw mismatch(keyword, in: source, "an array")
            }
            var kept = JSONSchemaNode.Members<JSONValue>()
            for value in values {
                let identity = try value.identity(&budget)
                if node.values == nil || node.values?[identity] != nil { kept.add(identity, value) }
            }
            node.values = kept
        }
        node.pattern = try text("pattern", in: source)
        node.multipleOf = try number("multipleOf", in: source)
        if let divisor = node.multipleOf,
            divisor <= .zero || divisor.digits.count > BigDecimal.divisorDigits
        {
            throw mismatch(
                "multipleOf", in: source,
                "above 0, with at most \(BigDecimal.divisorDigits) digits")
        }
    }

    private func readBounds(_ source: Source, into node: inout JSONSchemaNode) throws(SchemaError) {
        for isUpper in [false, true] {
            var exclusive = JSONBound(measure: .value, isUpper: isUpper, isExclusive: true)
            for measure in JSONBound.Measure.allCases {
                var bound = JSONBound(measure: measure, isUpper: isUpper)
                let limit =
                    measure == .value
                    ? try number(bound.keyword, in: source) : try count(bound.keyword, in: source)
                guard let limit else { continue }
                bound.limit = limit
                bound.isExclusive =
                    measure == .value && source.draft == .v4
                    && source[exclusive.keyword]?.flag == true
                node.bounds.append(bound)
            }
            if source.draft == .v4, source[exclusive.keyword]?.flag != nil { continue }
            guard let limit = try number(exclusive.keyword, in: source) else { continue }
            exclusive.limit = limit
            node.bounds.append(exclusive)
        }
    }

    private mutating func readObjects(_ source: Source, into node: inout JSONSchemaNode)
        throws(SchemaError)
    {
        node.properties = try schemas(named: "properties", in: source)
        node.patternProperties = try schemas(named: "patternProperties", in: source)
        node.additionalProperties = try schema("additionalProperties", in: source)
        node.unevaluatedProperties = try schema("unevaluatedProperties", in: source, since: .v2019)
        node.propertyNames = try schema("propertyNames", in: source, since: .v6)
        if let required = source["required"] {
            node.required = try names(required, "required", in: source)
        }
        for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
            guard let given = source[keyword, since: keyword == "dependencies" ? .v4 : .v2019]
            else { continue }
            guard let members = given.members else {
                throw mismatch(keyword, in: source, "an object")
            }
            let outer = place(of: given, keyword, in: source.place)
            for member in members {
                if keyword == "dependentRequired"
                    || keyword == "dependencies" && member.value.elements != nil
                {
                    node.dependentRequired.add(
                        member.name, try names(member.value, keyword, in: source))
                } else {
                    node.dependentSchemas.add(
                        member.name, try schema(member.value, member.name, in: outer))
                }
            }
        }
    }

    private mutating func readArrays(_ source: Source, into node: inout JSONSchemaNode)
        throws(SchemaError)
    {
        if source.draft == .v2020 {
            node.prefixItems = try schemas(listed: "prefixItems", in: source) ?? []
            node.items = try schema("items", in: source)
        } else if source["items"]?.elements != nil {
            node.prefixItems = try schemas(listed: "items", in: source) ?? []
            node.items = try schema("additionalItems", in: source)
        } else {
            node.items = try schema("items", in: source)
        }
        node.unevaluatedItems = try schema("unevaluatedItems", in: source, since: .v2019)
        if let wanted = try schema("contains", in: source, since: .v6) {
            let hasCounts = source.draft >= .v2019
            node.contains = JSONSchemaNode.Containment(
                node: wanted,
                minimum: try (hasCounts ? count("minContains", in: source) : nil)
                    ?? BigDecimal(1),
                maximum: hasCounts ? try count("maxContains", in: source) : nil,
                evaluates: source.draft == .v2020)
        }
        if let given = source["uniqueItems"] {
            guard let flag = given.flag else {
                throw mismatch("uniqueItems", in: source, "true or false")
            }
            node.hasUniqueItems = flag
        }
    }

    private mutating func readCombinations(_ source: Source, into node: inout JSONSchemaNode)
        throws(SchemaError)
    {
        node.allOf = try schemas(listed: "allOf", in: source) ?? []
        for keyword in ["anyOf", "oneOf"] {
            guard let branches = try schemas(listed: keyword, in: source) else { continue }
            node.choices.append(.init(isExclusive: keyword == "oneOf", branches: branches))
        }
        node.not = try schema("not", in: source)
        let then = try schema("then", in: source, since: .v7) ?? JSONSchemaGraph.anything
        let otherwise = try schema("else", in: source, since: .v7) ?? JSONSchemaGraph.anything
        if let test = try schema("if", in: source, since: .v7) {
            node.condition = .init(test: test, then: then, otherwise: otherwise)
        }
    }

    // MARK: The values of keywords

    private func mismatch(_ keyword: String, in source: Source, _ wanted: String) -> SchemaError {
        invalid(
            source.place,
            "\(keyword) must be \(wanted), not \(source[keyword]?.compact.abridged ?? "")")
    }

    private func text(_ keyword: String, in source: Source) throws(SchemaError) -> String? {
        guard let given = source[keyword] else { return nil }
        guard let text = given.text else { throw mismatch(keyword, in: source, "a string") }
        return text
    }

    private func number(_ keyword: String, in source: Source) throws(SchemaError) -> BigDecimal? {
        guard let given = source[keyword] else { return nil }
        guard let number = given.numberText.flatMap({ BigDecimal(json: $0) }) else {
            throw mismatch(keyword, in: source, "a number")
        }
        return number
    }

    private func count(_ keyword: String, in source: Source) throws(SchemaError) -> BigDecimal? {
        guard let number = try number(keyword, in: source) else { return nil }
        guard number.isInteger, number >= .zero else {
            throw mismatch(keyword, in: source, "an integer from 0 on")
        }
        return number
    }

    private func names(_ value: JSONValue, _ keyword: String, in source: Source) throws(SchemaError)
        -> [String]
    {
        guard let names = value.elements?.compactMap(\.text), names.count == value.elements?.count
        else {
            throw mismatch(keyword, in: source, "a list of names")
        }
        return names
    }

    private mutating func schema(_ value: JSONValue, _ step: String, in parent: Int)
        throws(SchemaError) -> Int
    {
        let inner = place(of: value, step, in: parent)
        return try node(at: inner)
    }

    private mutating func schema(
        _ keyword: String, in source: Source, since first: JSONSchemaDraft = .v4
    )
        throws(SchemaError) -> Int?
    {
        guard let given = source[keyword, since: first] else { return nil }
        return try schema(given, keyword, in: source.place)
    }

    private mutating func schemas(listed keyword: String, in source: Source) throws(SchemaError)
        -> [Int]?
    {
        guard let given = source[keyword] else { return nil }
        guard let elements = given.elements else { throw mismatch(keyword, in: source, "an array") }
        let outer = place(of: given, keyword, in: source.place)
        var nodes: [Int] = []
        for index in elements.indices {
            nodes.append(try schema(elements[index], String(index), in: outer))
        }
        return nodes
    }

    private mutating func schemas(named keyword: String, in source: Source) throws(SchemaError)
        -> JSONSchemaNode.Members<Int>
    {
        var nodes = JSONSchemaNode.Members<Int>()
        guard let given = source[keyword] else { return nodes }
        guard let members = given.members else { throw mismatch(keyword, in: source, "an object") }
        let outer = place(of: given, keyword, in: source.place)
        for member in members {
            nodes.add(member.name, try schema(member.value, member.name, in: outer))
        }
        return nodes
    }
}

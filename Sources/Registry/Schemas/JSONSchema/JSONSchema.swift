package import ApusJSONText
package import ApusPrimitives

/// A JSON Schema of draft 4, 6, 7, 2019-09 or 2020-12, linked with its references. Immutable.
///
/// `$schema` names the draft, which is 7 by default. A record's data is the JSON itself.
package struct JSONSchema: SchemaFormat {
    /// The text of a schema, and its references by name.
    final class Document: Sendable {
        let value: JSONValue
        let imports: [(name: String, document: Document)]

        init(_ value: JSONValue, imports: [(name: String, document: Document)]) {
            (self.value, self.imports) = (value, imports)
        }
    }

    /// What a subschema says about the structure of its values. The numbers are other subschemas.
    package struct Outline {
        package let keywords: JSONMembers
        package let properties: [(name: String, value: Int)]
        package let additionalProperties: Int?
        package let items: Int?
        /// With the target of `$ref`.
        package let allOf: [Int]
        /// Those of `anyOf` and `oneOf`.
        package let branches: [Int]
    }

    private let document: Document
    private let graph: JSONSchemaGraph

    package init(
        parsing text: String, imports: [SchemaImport<JSONSchema>], budget: inout SchemaBudget
    ) throws {
        let value = try JSONValue(schemaText: text, budget.limits)
        document = Document(value, imports: imports.map { ($0.name, $0.schema.document) })
        graph = try JSONSchemaReader.graph(of: document, &budget)
    }

    package var printed: String { document.value.compact }
    package var normalized: String { document.value.sortedByName.compact }
    package var name: String? { document.value["title"]?.text }

    package var root: Int { graph.root }

    package subscript(index: Int) -> Outline {
        let node = graph.nodes[index]
        return Outline(
            keywords: node.keywords, properties: node.properties.all,
            additionalProperties: node.additionalProperties, items: node.items,
            allOf: node.conjuncts, branches: node.choices.flatMap(\.branches))
    }

    package func problems(
        reading writer: JSONSchema, options: CompatibilityOptions, budget: inout SchemaBudget
    ) throws -> [CompatibilityProblem] {
        let rules = JSONSchemaRules(
            reader: graph, writer: writer.graph, options: options, budget: budget)
        var check = JSONSchemaCompatibility(rules)
        defer { budget = check.rules.budget }
        return try check.run()
    }

    package func encode(_ value: JSONValue, options: DataOptions, budget: inout SchemaBudget) throws
        -> [UInt8]
    {
        if let failure = try JSONSchemaValidator.failure(
            of: value, against: graph.root, in: graph, &budget)
        {
            throw failure.error
        }
        return value.bytes(.compact).array
    }

    /// Does not validate: serializers do that only when asked, and a record is shown as it is.
    package func decode(_ data: Bytes, options: DataOptions, budget: inout SchemaBudget) throws
        -> [UInt8]
    {
        try budget.spend(1 + data.count / 16)
        let limits = JSONLimits(bytes: budget.limits.outputBytes, depth: budget.limits.depth)
        do {
            return try JSONValue(data, limits: limits).bytes(.compact).array
        } catch {
            throw SchemaError(error.isOverLimit ? .tooLarge : .invalidData, error.description)
        }
    }
}

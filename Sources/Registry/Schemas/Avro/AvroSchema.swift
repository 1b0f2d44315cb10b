package import ApusJSONText
package import ApusPrimitives

/// An Avro schema: a table of its types, with a copy of those that it uses from its references.
package struct AvroSchema: SchemaFormat {
    package typealias Index = Int

    let types: [AvroType]
    package let root: Index
    /// The named types that its own text defines.
    let defined: [ExactString: Index]
    let imports: [SchemaImport<AvroSchema>]
    package let flaw: SchemaError?

    package init(
        parsing text: String, imports: [SchemaImport<AvroSchema>], budget: inout SchemaBudget
    ) throws {
        let json = try JSONValue(schemaText: AvroJavaSpelling.withoutComments(text), budget.limits)
        var parser = AvroParser(imports: imports, budget: budget)
        defer { budget = parser.budget }
        root = try parser.type(json, in: "")
        (types, defined, flaw) = (parser.table.types, parser.defined, parser.flaw)
        self.imports = imports
    }

    package subscript(index: Index) -> AvroType { types[index] }

    package var printed: String { AvroPrinter.text(of: self, .printed) }
    package var normalized: String { AvroPrinter.text(of: self, .normalized) }
    package var identityForm: String { AvroPrinter.text(of: self, .identity) }
    package var lookupForm: String { AvroPrinter.text(of: self, .lookup) }
    package var name: String? { self[root].parts.name?.full }

    package func problems(
        reading writer: AvroSchema, options: CompatibilityOptions, budget: inout SchemaBudget
    ) throws -> [CompatibilityProblem] {
        try AvroPlan(reader: self, writer: writer, options: options, budget: &budget).problems
    }

    package func encode(_ value: JSONValue, options: DataOptions, budget: inout SchemaBudget) throws
        -> [UInt8]
    {
        var input = AvroFromJSON(self, options.unions == .bare ? .bare : .wrapped, budget)
        defer { budget = input.budget }
        let data = try bytes(of: input.value(value, as: root, depth: 0), budget.limits)
        if input.sawQuotedAmount {
            options.warn?(
                "a string for a decimal looks like an amount, but is stored as bytes, which give "
                    + "another amount; write amounts without quotes")
        }
        return data
    }

    package func decode(_ data: Bytes, options: DataOptions, budget: inout SchemaBudget) throws
        -> [UInt8]
    {
        let value = try value(of: data, budget: &budget)
        var output = AvroToJSON(self, options, limit: budget.limits.outputBytes)
        try output.write(value, of: root)
        return output.finish()
    }

    /// Data without framing, as it was written. Throws unless it uses every byte.
    package func value(of data: Bytes, budget: inout SchemaBudget) throws(SchemaError) -> AvroValue
    {
        var reader = AvroReader(data, writtenWith: self, budget)
        defer { budget = reader.budget }
        return try reader.whole { reader throws(SchemaError) in
            try reader.value(of: root, depth: 0)
        }
    }
}

extension JSONValue {
    /// The JSON of a schema.
    init(schemaText text: String, _ limits: SchemaLimits) throws(SchemaError) {
        do {
            self = try JSONValue(parsing: text, limits: JSONLimits(depth: limits.depth))
        } catch {
            throw SchemaError(error.isOverLimit ? .tooLarge : .invalidSchema, error.description)
        }
    }
}

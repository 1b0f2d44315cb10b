internal import ApusPrimitives

extension AvroSchema {
    /// Checks the names, namespaces and defaults of the types that its own text defines.
    package func validate(budget: inout SchemaBudget) throws(SchemaError) {
        for type in types where type.parts.origin == nil {
            guard let name = type.parts.name else { continue }
            let parts = name.full.split(separator: ".", omittingEmptySubsequences: false)
            let names = parts.map(String.init) + type.parts.symbols + type.parts.fields.map(\.name)
            try budget.spend(names.count)
            if let bad = names.first(where: { !Self.isStrictName($0) }) {
                throw SchemaError(
                    .invalidSchema,
                    "'\(bad.abridged)' in \(type.title) must consist of ASCII letters, digits and "
                        + "_, with no digit first")
            }
            for field in type.parts.fields where field.hasDefault {
                if try hasValidDefault(field, budget: &budget) { continue }
                throw SchemaError(
                    .invalidSchema,
                    "the default of the field '\(field.name.abridged)' in \(type.title) does not "
                        + "fit its type")
            }
        }
    }

    private static func isStrictName(_ name: String) -> Bool {
        AvroName.isAllowed(name) && name.unicodeScalars.allSatisfy(\.isASCII)
    }
}

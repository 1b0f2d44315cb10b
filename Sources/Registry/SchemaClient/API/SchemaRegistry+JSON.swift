package import ApusSchemas

extension SchemaRegistry {
    /// Why bytes that seem to name a schema do not decode.
    package struct Undecodable: Error, CustomStringConvertible {
        package let description: String
    }

    /// A key or a value as JSON. Throws if the registry cannot be asked.
    package nonisolated(nonsending) func json(
        of frame: SchemaFrame, unions: UnionStyle, isForQueries: Bool = false
    ) async throws
        -> Result<(json: [UInt8], type: SchemaType), Undecodable>
    {
        switch try await schema(frame.identifier) {
        case .failure(let error): return .failure(Undecodable(description: "\(error)"))
        case .success(let schema):
            var budget = SchemaBudget()
            do {
                return .success(
                    (
                        try schema.decode(
                            frame, unions: unions, isForQueries: isForQueries, budget: &budget),
                        schema.type
                    ))
            } catch {
                return .failure(
                    Undecodable(description: "it does not fit \(frame.identifier): \(error)"))
            }
        }
    }
}

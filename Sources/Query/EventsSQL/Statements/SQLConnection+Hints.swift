internal import ApusPrimitives
internal import ApusSQL

extension SQLConnection {
    /// Gives a source that is being declared the hints of its subjects' latest schemas. Returns warnings.
    ///
    /// Declared columns do not need the registry, so the statement goes on without it. A replaced source then
    /// keeps its hints.
    nonisolated(nonsending) func addHints(to decision: inout Decision, in catalog: SQLCatalog)
        async throws -> [String]
    {
        guard var source = decision.entry?.source, !source.isDerived else { return [] }
        let old = catalog.sources.first { $0.name.exact == source.name.exact }
        var warnings: [String] = []
        for isKey in [true, false] {
            guard let (type, format) = try source.resolvedPart(isKey: isKey) else { continue }
            let subject = source.subject(isKey: isKey)
            var hints = old?.hints(isKey: isKey) ?? SchemaHints()
            do {
                hints =
                    try await options.registry(for: source.title)
                    .hints(for: type, subject: subject, format: format)?.keeping(hints) ?? hints
            } catch  where !(error is CancellationError) {
                warnings.append(
                    "\(source.title) is declared without the aliases, defaults and field numbers that \(subject) "
                        + "has now, so records of its other versions may give null: \(error)")
            }
            source.setHints(hints, isKey: isKey)
        }
        decision.entry?.source = source
        return warnings
    }
}

internal import ApusPatterns
internal import ApusPrimitives
internal import Synchronization

/// The patterns of one schema, compiled when data first meets them. Callable from any thread.
///
/// So a pattern that needs backtracking does not keep its schema out of the registry.
final class CompiledPatterns: Sendable {
    /// Instructions that are kept. One more pattern than fits makes room for itself.
    private static let capacity = 50_000
    /// Steps of a pattern that count as one of the budget.
    private static let scale = 16

    private let kept = Mutex<(patterns: [ExactString: TextPattern], size: Int)>(([:], 0))

    /// Whether `source` matches somewhere in `text`.
    ///
    /// - Throws: `invalidSchema` if the pattern cannot be used, and `tooLarge`.
    func occurs(_ source: String, in text: String, _ budget: inout SchemaBudget) throws(SchemaError)
        -> Bool
    {
        let pattern = try compiled(source, &budget)
        let (found, steps) = pattern.search(
            text, stepLimit: min(budget.stepsLeft, .max / Self.scale) * Self.scale)
        try budget.spend(found == nil ? .max : 1 + steps / Self.scale)
        return found == true
    }

    private func compiled(_ source: String, _ budget: inout SchemaBudget) throws(SchemaError)
        -> TextPattern
    {
        try budget.spend(source.utf8.count / 64)
        if let pattern = kept.withLock({ $0.patterns[source] }) { return pattern }
        let pattern: TextPattern
        do {
            pattern = try TextPattern(source)
        } catch {
            try budget.spend(TextPattern.sizeLimit / Self.scale + source.utf8.count)
            throw SchemaError(
                .invalidSchema, "the pattern '\(source.abridged)' cannot be checked: \(error)")
        }
        try budget.spend(source.utf8.count + pattern.size / 4)
        kept.withLock {
            if $0.size + pattern.size > Self.capacity { $0 = ([:], 0) }
            $0.patterns[source] = pattern
            $0.size += pattern.size
        }
        return pattern
    }
}

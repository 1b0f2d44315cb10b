/// Answers a correlated subquery for one outer row after another.
///
/// Its pipeline holds all sources but the first, which is the outer row. Recent results are kept, in an eighth of the
/// statement's memory.
final class CorrelatedQuery {
    private var pipeline: Pipeline
    private let use: Subquery.Use?
    private let mostWeight: Int
    private var known: [[SQLValue]: SubqueryResult] = [:]
    private var weight = 0
    /// What has ended the statement. An expression can pass on only its text.
    private(set) var error: (any Error)?

    /// The subquery's expressions work only as long as the caller keeps this object.
    init(_ pipeline: Pipeline, answering result: SubqueryResult, memoryLimit: Int) {
        self.pipeline = pipeline
        use = result.use
        mostWeight = memoryLimit / 8
        result.lookUp = { [weak self] outer throws(Failure) in
            guard let self else { throw Failure("the subquery has ended", endsQuery: true) }
            do { return try self.result(for: outer) } catch {
                self.error = self.error ?? error
                throw Failure((error as? SQLError)?.message ?? "\(error)", endsQuery: true)
            }
        }
    }

    func takeWarnings() -> [String] { pipeline.takeWarnings(isAtEnd: true) }

    private func result(for outer: [SQLValue]) throws -> SubqueryResult {
        // Values such as 1 and 1.0 are equal, but can give different results.
        let key = outer.map { value -> SQLValue in
            switch value {
            case .double, .decimal, .array, .object:
                .array([.string(value.typeName), .string(value.json), value])
            default: value
            }
        }
        if let result = known[key] { return result }
        let evaluation = pipeline.evaluation
        if weight > mostWeight {
            try evaluation.hold(-weight, for: "")
            known = [:]
            weight = 0
        }
        let before = evaluation.borrowed
        let result = SubqueryResult(for: use, pipeline.plan.rules)
        var growth = key.weight + 192
        for row in try pipeline.rows(forOuter: outer) {
            growth += try result.add(row, at: pipeline.plan.place)
        }
        // The groups and sorted rows of this run are given back.
        try evaluation.hold(before - evaluation.borrowed + growth, for: "the rows of a subquery")
        weight += growth
        known[key] = result
        return result
    }
}

extension Pipeline {
    /// Runs the stages after the sources again, from the start.
    fileprivate mutating func rows(forOuter values: [SQLValue]) throws -> [SQLRow] {
        try step()
        results = ResultRows(evaluation)
        if let grouping = plan.grouping { groups = try Groups(grouping, evaluation) }
        try beginHeldRows()
        plan.outerRow.values = values
        try add(generated: values, of: 0)
        for group in try endInput() {
            try step()
            try emit(group)
        }
        try results.finish()
        return try results.takeReady()
    }
}

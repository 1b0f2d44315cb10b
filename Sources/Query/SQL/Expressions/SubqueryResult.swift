internal import ApusPrimitives

/// What a subquery has given. It is complete before the query that mentions it evaluates anything.
final class SubqueryResult {
    /// nil for a source.
    let use: Subquery.Use?
    /// A correlated subquery has no rows of its own. This gives its result for the columns of an outer row.
    var lookUp: (([SQLValue]) throws(Failure) -> SubqueryResult)?
    /// Of a source that is mentioned more than once.
    private(set) var rows: [SQLRow] = []
    private var rowCount = 0
    private let rules: Rules
    /// The keys of its values.
    private var values: Set<SQLValue> = []
    /// The first value of each family, without null.
    private var examples: [SQLValue] = []

    init(for use: Subquery.Use?, _ rules: Rules) {
        self.use = use
        self.rules = rules
    }

    /// Returns by how many bytes it has grown.
    func add(_ row: SQLRow, at place: TextPlace) throws(SQLError) -> Int {
        rowCount += 1
        guard let use else {
            let sharesNames =
                rows.last?.columns.elementsEqual(row.columns) { $0.exact == $1.exact } ?? false
            rows.append(
                sharesNames
                    ? SQLRow(columns: rows[rows.count - 1].columns, values: row.values) : row)
            return 32 + row.values.weight
                + (sharesNames ? 0 : row.columns.map(SQLValue.string).weight)
        }
        if use == .value, rowCount > 1 {
            throw SQLError(
                "this subquery stands for one value, and gives several rows; use IN, an aggregate or LIMIT 1",
                at: place)
        }
        guard use != .existence, let value = row.values.first,
            values.insert(rules.key(value)).inserted
        else { return 0 }
        if !value.isNull, !examples.contains(where: { $0.family == value.family }) {
            examples.append(value)
        }
        return value.weight + 48
    }

    /// - Parameter operands: the value that IN looks for, and then the outer columns.
    func evaluator(_ operands: [Evaluate], _ work: WorkBudget) -> Evaluate {
        let outer = operands.dropFirst(use == .membership ? 1 : 0)
        return { [self] row throws(Failure) in
            var values: [SQLValue] = []
            for column in outer { values.append(try column(row)) }
            let result = try lookUp?(values) ?? self
            switch use {
            case .value, nil: return result.examples.first ?? .null
            case .existence: return .boolean(result.rowCount > 0)
            case .membership: return try result.contains(operands[0](row), work)
            }
        }
    }

    /// Null if a null on either side leaves the answer open.
    private func contains(_ value: SQLValue, _ work: WorkBudget) throws(Failure) -> SQLValue {
        if rowCount == 0 { return false }
        if value.isNull { return .null }
        let isFound = values.contains(rules.key(value))
        if isFound, !rules.isStrict { return true }
        for example in examples where !rules.canHash(value, with: example) {
            // This throws unless the two are times in different forms, which a hash cannot match.
            _ = try rules.compare(value, example)
            try work.take(steps: 256 * values.count)
            if values.contains(where: { (try? rules.holds(value, .equal, $0)) == true }) {
                return true
            }
        }
        if isFound { return true }
        return values.contains(.null) ? .null : false
    }
}

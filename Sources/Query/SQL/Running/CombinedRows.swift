/// Computes a chain of UNION, EXCEPT and INTERSECT from left to right.
///
/// The right sides of EXCEPT and INTERSECT come first, and are counted. Then the rows of the other queries pass through
/// the operations that apply to them, so UNION ALL holds nothing.
struct CombinedRows {
    /// A query of the chain. `branch` is nil for the first one.
    struct Operand {
        let query: Subquery
        let branch: Int?
    }

    private let branches: [Select.Branch]
    /// These are the columns of the first query. They are nil with `*` of a topic, whose members match by name.
    private let names: [String]?
    private let evaluation: Evaluation
    /// False for UNION ALL, which takes rows of any types.
    private let compares: Bool
    private var types: KeyTypes
    /// For each branch, how often it has each row.
    private var counts: [[SQLValue: Int]]
    /// They are in the order in which they have to be read.
    let operands: [Operand]

    init(_ first: StatementPlan.Part, _ branches: [Select.Branch], _ evaluation: Evaluation) {
        self.branches = branches
        self.evaluation = evaluation
        names = first.plan.hasFixedColumns ? first.plan.columnNames : nil
        compares = branches.contains { $0.operation != .union || !$0.keepsDuplicates }
        types = KeyTypes(evaluation.plan.rules)
        counts = branches.map { _ in [:] }
        func operands(isUnion: Bool) -> [Operand] {
            branches.indices.filter { (branches[$0].operation == .union) == isUnion }.map {
                Operand(query: branches[$0].query, branch: $0)
            }
        }
        self.operands =
            operands(isUnion: false) + [Operand(query: first.query, branch: nil)]
            + operands(isUnion: true)
    }

    /// Returns the row if it belongs to the result.
    mutating func add(_ row: SQLRow, of operand: Operand) throws(SQLError) -> SQLRow? {
        if branches.isEmpty { return row }
        let key = row.key(byPosition: names != nil, evaluation.plan.rules)
        if names != nil, compares {
            try evaluation.refuse(types.add(row.values)) { _ in operand.query.select.place }
        }
        if let branch = operand.branch, branches[branch].operation != .union {
            try count(key, in: branch)
            return nil
        }
        for branch in (operand.branch ?? 0)..<branches.count {
            guard try passes(key, through: branch) else { return nil }
        }
        return SQLRow(columns: names ?? row.columns, values: row.values)
    }

    /// Returns whether the row is new.
    @discardableResult private mutating func count(_ key: SQLValue, in branch: Int) throws(SQLError)
        -> Bool
    {
        let known = counts[branch].count
        counts[branch][key, default: 0] += 1
        guard counts[branch].count > known else { return false }
        try evaluation.hold(key.weight + 64, for: "UNION, EXCEPT or INTERSECT")
        return true
    }

    private mutating func passes(_ key: SQLValue, through branch: Int) throws(SQLError) -> Bool {
        let keepsDuplicates = branches[branch].keepsDuplicates
        let operation = branches[branch].operation
        if operation == .union, keepsDuplicates { return true }
        if operation != .intersect, !keepsDuplicates { return try count(key, in: branch) }
        guard let left = counts[branch][key], left > 0 else { return operation == .except }
        counts[branch][key] = keepsDuplicates ? left - 1 : 0
        return operation == .intersect
    }
}

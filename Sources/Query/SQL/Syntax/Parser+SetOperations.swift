/// UNION, EXCEPT and INTERSECT. A chain of them becomes `SELECT *` of a source with branches.
extension Parser {
    private struct Operand {
        var select: Select
        /// Whether it has parentheses, and so has been counted as a subquery.
        let isEnclosed: Bool
        /// The operation before it means nothing for the first operand.
        var operation = Select.Branch.Operation.union
        var keepsDuplicates = false
    }

    var isAtSetOperation: Bool { Select.Branch.Operation(rawValue: next.keyword) != nil }

    /// A query after its WITH.
    mutating func combinedQuery() throws(SQLError) -> Select {
        let first = try setOperand()
        return first.isEnclosed || isAtSetOperation ? try chain(after: first) : first.select
    }

    private mutating func setOperand() throws(SQLError) -> Operand {
        if next.keyword == "(" { return Operand(select: try enclosedQuery(), isEnclosed: true) }
        if next.keyword == "VALUES" { return Operand(select: try values(), isEnclosed: false) }
        guard next.keyword == "SELECT" else { throw expected("SELECT", among: ["SELECT"]) }
        return Operand(select: try clauses(), isEnclosed: false)
    }

    private mutating func chain(after first: Operand) throws(SQLError) -> Select {
        var operands = [first]
        if !first.isEnclosed { try countSubquery() }
        while let operation = Select.Branch.Operation(rawValue: next.keyword) {
            let place = advance().place
            if let last = operands.last, !last.isEnclosed, last.select.hasEnding {
                throw SQLError(
                    "before \(operation.rawValue), a query with ORDER BY or LIMIT needs parentheses",
                    at: place)
            }
            let keepsDuplicates = !take("DISTINCT") && take("ALL")
            var operand = try setOperand()
            if !operand.isEnclosed { try countSubquery() }
            operand.operation = operation
            operand.keepsDuplicates = keepsDuplicates
            operands.append(operand)
            if operands.contains(where: { $0.select.emitPlace != nil }) {
                throw .unsupported("in a streaming query, \(operation.rawValue)", at: place)
            }
        }
        // What ends the last query belongs to the whole.
        let last = operands.count - 1
        var ending = Select(place: first.select.place)
        if operands[last].isEnclosed {
            try self.ending(of: &ending)
            if let place = ending.emitPlace {
                throw .unsupported("EMIT after a subquery", at: place)
            }
            if last == 0, !ending.hasEnding { return first.select }
        } else {
            ending.swapEnding(with: &operands[last].select)
        }
        var whole = Self.combining(try groupingIntersections(operands))
        whole.swapEnding(with: &ending)
        return whole
    }

    /// INTERSECT binds more tightly than the others.
    private mutating func groupingIntersections(_ operands: [Operand]) throws(SQLError) -> [Operand]
    {
        var runs: [[Operand]] = []
        for operand in operands {
            if operand.operation == .intersect {
                runs[runs.count - 1].append(operand)
            } else {
                runs.append([operand])
            }
        }
        var grouped = runs[0]
        for run in runs.dropFirst() {
            grouped.append(run[0])
            guard run.count > 1 else { continue }
            try countSubquery()
            grouped[grouped.count - 1].select = Self.combining(run)
        }
        return grouped
    }

    private static func combining(_ operands: [Operand]) -> Select {
        let first = operands[0].select
        var source = Select.Source(
            topic: Name("subquery"), place: first.place, query: Subquery(first))
        source.branches = operands.dropFirst().map {
            Select.Branch(
                operation: $0.operation, keepsDuplicates: $0.keepsDuplicates,
                query: Subquery($0.select))
        }
        return Select(everythingOf: source)
    }
}

extension Select {
    fileprivate var hasEnding: Bool {
        orderings.contains { !$0.isDistinctKey } || limit != nil || offset > 0
    }

    fileprivate mutating func swapEnding(with other: inout Select) {
        // The keys of DISTINCT ON stay with their own SELECT.
        let own = orderings
        orderings = other.orderings.filter { !$0.isDistinctKey } + own.filter(\.isDistinctKey)
        other.orderings = own.filter { !$0.isDistinctKey } + other.orderings.filter(\.isDistinctKey)
        swap(&limit, &other.limit)
        swap(&offset, &other.offset)
    }
}

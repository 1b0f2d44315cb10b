internal import ApusPrimitives

/// What EXPLAIN says about a query: a line for each stage, in the order in which a row passes them.
struct PlanText {
    static let column = "plan"

    private let plans: StatementPlan
    private let usesColumns: Bool
    private var lines: [String] = []

    init(_ plans: StatementPlan, usesColumns: Bool) {
        self.plans = plans
        self.usesColumns = usesColumns
        add(plans.main, indent: "")
        for part in plans.parts {
            let use =
                part.query.isCorrelated
                ? "for each outer row" : part.result == nil ? "streamed" : "held in memory"
            lines.append("\(name(of: part.query)), \(use):")
            add(part.plan, indent: "  ")
        }
    }

    var rows: [SQLRow] { lines.map { SQLRow(columns: [Self.column], values: [.string($0)]) } }

    private mutating func add(_ plan: Plan, indent: String) {
        var stages: [String] = []
        if !plan.sources.isEmpty { stages += reading(plan.streamedSource, of: plan, as: "read") }
        for join in plan.joins {
            let side =
                join.isLeft && join.isRight
                ? "full " : join.isLeft ? "left " : join.isRight ? "right " : ""
            stages += reading(join.source, of: plan, as: side + "join")
            let keys = zip(join.keys, join.probes).map { "\(text(of: $0)) = \(text(of: $1))" }
            stages.append(
                join.isLateral
                    ? "  computed for each row"
                    : keys.isEmpty
                        ? "  held in memory, and every pair is tried"
                        : "  held in memory by \(keys.joined(separator: " AND "))")
            stages += join.conditions.map { "  match \(text(of: $0))" }
            stages += join.filters.map { "filter \(text(of: $0)), row by row" }
        }
        let program = plan.joins.isEmpty && !plan.sources.isEmpty ? program(for: 0, of: plan) : nil
        stages += (plan.filter.map { [$0] } ?? []).map {
            "filter \(text(of: $0)), \(way(of: [$0], isInBatch: program != nil))"
        }
        if let grouping = plan.grouping ?? plan.groupingSets?.grouping {
            let keys = grouping.keys.isEmpty ? "all rows" : "by " + list(grouping.keys)
            let calls = grouping.calls.map { " " + text(of: $0.written) }.joined(separator: ",")
            let inputs = grouping.keys + grouping.calls.map(\.argument)
            stages.append(
                "group \(keys)\(calls.isEmpty ? "" : " for" + calls), "
                    + way(of: inputs, isInBatch: program?.grouping != nil))
            stages += (grouping.having.map { [$0] } ?? []).map {
                "keep groups with \(text(of: $0))"
            }
        }
        if !plan.windows.calls.isEmpty {
            stages.append("hold all rows for \(plan.windows.calls.count.counted("call")) with OVER")
        }
        if plan.isDistinct { stages.append("drop repeated rows") }
        if !plan.orderings.isEmpty { stages.append("sort by \(list(plan.orderings.map(\.key)))") }
        if plan.limit < .max { stages.append("keep \(plan.limit.counted("row"))") }
        lines += (stages.isEmpty ? ["compute one row"] : stages).map { indent + $0 }
    }

    private func reading(_ index: Int, of plan: Plan, as verb: String) -> [String] {
        let source = plan.sources[index]
        let queries =
            (source.written.query.map { [$0] } ?? []) + source.written.branches.map(\.query)
        var line = "\(verb) "
        line += queries.isEmpty ? source.scan.topic : queries.map(name).joined(separator: " and ")
        if let size = source.written.size { line += " (about \(Int(size).counted("row")))" }
        let isInBatch = program(for: index, of: plan) != nil
        if source.written.isStored { line += isInBatch ? ", in columns" : ", row by row" }
        return [line]
            + source.filters.map {
                "  filter \(text(of: $0)), \(way(of: [$0], isInBatch: isInBatch))"
            }
    }

    private func program(for source: Int, of plan: Plan) -> ColumnProgram? {
        usesColumns && plan.sources[source].written.isStored
            ? ColumnProgram(plan, source: source) : nil
    }

    private func way(of clauses: [Clause], isInBatch: Bool) -> String {
        isInBatch && clauses.allSatisfy(\.inColumns.isWhole) ? "in columns" : "row by row"
    }

    private func name(of query: Subquery) -> String {
        "subquery \((plans.parts.firstIndex { $0.query == query } ?? 0) + 1)"
    }

    // MARK: Expressions

    private func list(_ clauses: [Clause]) -> String { clauses.map(text).joined(separator: ", ") }

    private func text(of clause: Clause) -> String { clause.written.map(text) ?? "WITHIN" }

    /// It is for people, and is cut if it is long.
    private func text(of node: Expression) -> String {
        let operands = node.operands.prefix(20).map { operand in
            let isEnclosed =
                [.and, .or].contains(operand.kind) || node.isArithmetic && operand.isArithmetic
            return isEnclosed ? "(\(text(of: operand)))" : text(of: operand)
        }
        let whole = combined(operands, by: node)
        return whole.unicodeScalars.count > 300
            ? String(whole.unicodeScalars.prefix(300)) + "…" : whole
    }

    private func combined(_ operands: [String], by node: Expression) -> String {
        let all = operands.joined(separator: ", ")
        switch node.kind {
        case .literal(let value):
            return value.double != nil || value.boolean != nil || value.isNull
                ? value.description : "'\(value.shortened)'"
        case .column(let qualifier, let name):
            let isOwn = qualifier.map { !$0.text.text.contains(" ") } ?? false
            return (isOwn ? "\(qualifier?.text.text ?? "")." : "") + name.text.text
        case .declared(_, _, let name): return name
        case .and: return operands.joined(separator: " AND ")
        case .or: return operands.joined(separator: " OR ")
        case .concatenate: return operands.joined(separator: " || ")
        case .arithmetic(let sign), .typedArithmetic(let sign, _):
            return operands.joined(separator: " \(sign.rawValue) ")
        case .comparison(let sign): return operands.joined(separator: " \(sign.rawValue) ")
        case .isDistinct: return operands.joined(separator: " IS DISTINCT FROM ")
        case .like: return "\(operands[0]) LIKE \(operands[1])"
        case .between: return "\(operands[0]) BETWEEN \(operands[1]) AND \(operands[2])"
        case .isIn: return "\(operands[0]) IN (\(operands.dropFirst().joined(separator: ", ")))"
        case .not: return "NOT \(all)"
        case .negate: return "-\(all)"
        case .isNull: return "\(all) IS NULL"
        case .orNull: return all
        case .member(let name): return "\(all)->\(name.text)"
        case .element: return "\(operands[0])[\(operands[1])]"
        case .cast(let type), .convert(_, let type): return "\(all)::\(type)"
        case .coercion(let target): return "\(all)::\(target.resultType(for: nil))"
        case .call(let name), .typedCall(let name, _): return "\(name)(\(all))"
        case .statistic(let statistic): return "\(statistic.title)(\(all))"
        case .subquery(let query, .membership): return "\(operands[0]) IN \(name(of: query))"
        case .subquery(let query, let use):
            return (use == .existence ? "EXISTS " : "") + name(of: query)
        case .choice: return "CASE(\(all))"
        case .over: return "OVER(\(all))"
        case .array, .map, .structure: return "[\(all)]"
        }
    }
}

extension Expression {
    fileprivate var isArithmetic: Bool {
        switch kind {
        case .arithmetic, .typedArithmetic, .negate: true
        default: false
        }
    }
}

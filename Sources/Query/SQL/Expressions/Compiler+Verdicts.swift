internal import ApusTime

/// Compiles the conditions that can surprise. Each gives its documented value, and also follows the logic of standard
/// SQL, in which a comparison with null is unknown.
extension Compiler {
    private struct Verdict {
        /// nil for null.
        let value: Bool?
        /// If this is false, standard SQL gives `value` too.
        var isUnknown = false
    }

    private typealias Judge = (Row) throws(Failure) -> Verdict
    private typealias Compare = (SQLValue, Expression.Comparison, SQLValue) throws(Failure) ->
        Verdict

    /// nil unless the node is a comparison, or AND, OR or NOT, and can surprise.
    ///
    /// - Parameter asCondition: whether null and false come to the same for whoever gets the value.
    func watchedCondition(_ node: Expression, asCondition: Bool) throws(SQLError) -> Evaluate? {
        guard let watch, node.isLogic, node.readsColumn, !asCondition || node.maySurpriseAsCondition
        else { return nil }
        let judge = try judge(node, isExact: !asCondition, watch)
        return { [place = node.place] row throws(Failure) in
            let verdict = try judge(row)
            guard let value = verdict.value else { return .null }
            if verdict.isUnknown, value || !asCondition {
                watch.note(asCondition ? .nullMadeTrue : .nullMadeFalse, .null, place)
            }
            return .boolean(value)
        }
    }

    /// - Parameter isExact: whether `isUnknown` matters for a value that is false.
    private func judge(_ node: Expression, isExact: Bool, _ watch: SurpriseWatch) throws(SQLError)
        -> Judge
    {
        guard node.isLogic, try lookUp(node) == nil else {
            let evaluate = try compile(node)
            return { row throws(Failure) in
                let value = try evaluate(row)
                return value.isNull
                    ? Verdict(value: nil, isUnknown: true) : Verdict(value: try value.isTrue())
            }
        }
        guard [.and, .or, .not].contains(node.kind) else { return try comparisons(node, watch) }
        var operands: [Judge] = []
        for operand in node.operands {
            operands.append(try judge(operand, isExact: isExact || node.kind == .not, watch))
        }
        guard node.kind == .not else {
            return Self.decided(
                by: node.kind == .or, operands, isExact: isExact || node.kind == .or)
        }
        return { [operand = operands[0]] row throws(Failure) in
            let verdict = try operand(row)
            return Verdict(value: verdict.value.map(!), isUnknown: verdict.isUnknown)
        }
    }

    /// Once an unknown operand has decided the value, the others only show whether the whole is unknown.
    private static func decided(by decisive: Bool, _ operands: [Judge], isExact: Bool) -> Judge {
        { row throws(Failure) in
            var isUnknown = false
            for index in operands.indices {
                let verdict = try operands[index](row)
                isUnknown = isUnknown || verdict.isUnknown
                guard verdict.value ?? false == decisive else { continue }
                guard verdict.isUnknown, isExact else { return Verdict(value: decisive) }
                let isSettled = operands[(index + 1)...].contains { other in
                    (try? other(row)).map { !$0.isUnknown && $0.value == decisive } ?? false
                }
                return Verdict(value: decisive, isUnknown: !isSettled)
            }
            return Verdict(value: !decisive, isUnknown: isUnknown)
        }
    }

    private func comparisons(_ node: Expression, _ watch: SurpriseWatch) throws(SQLError) -> Judge {
        let operands = try compileOperands(of: node)
        let comparesTimes = node.mayCompareTimes && !node.operands.contains(where: isRecordTime)
        let literalIsFirst = node.operands[0].literal != nil
        let compare: Compare = { [place = node.place] left, comparison, right throws(Failure) in
            if left.isNull || right.isNull { return Verdict(value: false, isUnknown: true) }
            let holds = try comparison.holds(left, right)
            if comparesTimes,
                let surprise = Surprise.inComparing(left, comparison, right, holds: holds)
            {
                watch.note(
                    surprise, literalIsFirst || left.family > right.family ? right : left, place)
            }
            return Verdict(value: holds)
        }
        let (first, second) = (operands[0], operands[1])
        switch node.kind {
        case .comparison(let comparison):
            return { row throws(Failure) in try compare(first(row), comparison, second(row)) }
        case .between:
            return { row throws(Failure) in
                let value = try first(row)
                let lower = try compare(value, .atLeast, second(row))
                if lower.value == true { return try compare(value, .atMost, operands[2](row)) }
                guard lower.isUnknown, let upper = try? compare(value, .atMost, operands[2](row))
                else { return lower }
                return upper.value == true ? lower : upper
            }
        default:
            return { row throws(Failure) in
                let value = try first(row)
                var isUnknown = false
                for other in operands.dropFirst() {
                    let verdict = try compare(value, .equal, other(row))
                    if verdict.value == true { return verdict }
                    isUnknown = isUnknown || verdict.isUnknown
                }
                return Verdict(value: false, isUnknown: isUnknown)
            }
        }
    }
}

extension Expression {
    /// Whether it is a comparison, BETWEEN, IN with a list, AND, OR, or NOT of one of these.
    var isLogic: Bool {
        switch kind {
        case .comparison, .between, .isIn, .and, .or: true
        case .not: operands[0].isLogic
        default: false
        }
    }

    /// Whether a comparison, BETWEEN or IN has a literal that begins with a date, or two operands that are not literals.
    var mayCompareTimes: Bool {
        operands.count { $0.literal == nil } > 1
            || operands.contains { $0.literal?.string.map(CivilTime.beginsWithDate) ?? false }
    }

    /// Whether its own logic can surprise in WHERE, ON, HAVING or WHEN. Its operands are another matter.
    var maySurpriseAsCondition: Bool {
        switch kind {
        case .not: isLogic
        case .and, .or: operands.contains(where: \.maySurpriseAsCondition)
        case .comparison, .between, .isIn: mayCompareTimes
        default: false
        }
    }
}

/// Comparisons, AND and OR. They follow standard SQL, in which null is unknown. In ksqlDB's dialect, each gives false
/// in place of null.
extension Compiler {
    /// - Parameter asCondition: whether null and false come to the same for whoever gets the value.
    func logic(_ kind: Expression.Kind, _ operands: [Evaluate], asCondition: Bool) -> Evaluate {
        let standard: Evaluate =
            switch kind {
            case .comparison(let comparison): self.comparison(comparison, operands[0], operands[1])
            case .between: between(operands, isExact: rules.isStrict && !asCondition)
            case .isIn: isIn(operands[0], operands.dropFirst())
            case .or: Self.any(operands)
            default: Self.every(operands, isExact: rules.isStrict && !asCondition)
            }
        if rules.isStrict || asCondition { return standard }
        return { row throws(Failure) in .boolean(try standard(row).isTrue()) }
    }

    private func comparison(
        _ comparison: Expression.Comparison, _ left: @escaping Evaluate, _ right: @escaping Evaluate
    ) -> Evaluate {
        { [rules] row throws(Failure) in
            try SQLValue(truth: rules.holds(left(row), comparison, right(row)))
        }
    }

    /// - Parameter isExact: whether it goes on after a null, to find out if the whole is false.
    private static func every(_ operands: [Evaluate], isExact: Bool) -> Evaluate {
        { row throws(Failure) in
            var result: SQLValue = true
            for operand in operands {
                let value = try operand(row)
                if try value.isTrue() { continue }
                guard isExact, value.isNull else { return value }
                result = .null
            }
            return result
        }
    }

    private static func any(_ operands: [Evaluate]) -> Evaluate {
        { row throws(Failure) in
            var result: SQLValue = false
            for operand in operands {
                let value = try operand(row)
                if try value.isTrue() { return true }
                if value.isNull { result = .null }
            }
            return result
        }
    }

    private func between(_ operands: [Evaluate], isExact: Bool) -> Evaluate {
        { [rules] row throws(Failure) in
            let value = try operands[0](row)
            let lower = try rules.holds(value, .atLeast, operands[1](row))
            guard lower ?? isExact else { return SQLValue(truth: lower) }
            let upper = try rules.holds(value, .atMost, operands[2](row))
            return SQLValue(truth: upper == true ? lower : upper)
        }
    }

    private func isIn(_ sought: @escaping Evaluate, _ list: ArraySlice<Evaluate>) -> Evaluate {
        { [rules] row throws(Failure) in
            let value = try sought(row)
            var result: SQLValue = false
            for other in list {
                let isEqual = try rules.holds(value, .equal, other(row))
                if isEqual == true { return true }
                if isEqual == nil { result = .null }
            }
            return result
        }
    }
}

extension SQLValue {
    /// nil is null.
    @inline(__always) fileprivate init(truth: Bool?) { self = truth.map(Self.boolean) ?? .null }
}

extension Expression {
    /// Whether it is a comparison, BETWEEN, IN with a list, AND or OR.
    var isLogic: Bool {
        switch kind {
        case .comparison, .between, .isIn, .and, .or: true
        default: false
        }
    }

    /// Whether null and false come to the same in the operand at this index.
    ///
    /// - Parameter isCondition: whether they do in the expression itself.
    func hasCondition(at index: Int, isCondition: Bool) -> Bool {
        switch kind {
        case .and, .or: isCondition
        case .choice(hasSubject: false): index.isMultiple(of: 2) && index < operands.count - 1
        default: false
        }
    }
}

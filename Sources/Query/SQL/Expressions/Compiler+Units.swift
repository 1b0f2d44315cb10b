/// In PostgreSQL's dialect, a query fails instead of guessing the unit of a number that it takes for a time.
extension Compiler {
    private typealias Check = (SQLValue) throws(Failure) -> Void

    /// The index of the argument that each function takes for an instant.
    private static let timeArguments: KeyValuePairs<String, Int> = [
        "FROM_UNIXTIME": 0, "FORMAT_TIMESTAMP": 0, "TIMESTAMPTOSTRING": 0, "FORMAT_DATE": 0,
        "DATE": 0, "DATE_TRUNC in a zone": 1, Expression.atTimeZone: 0, "AGE": 0, "DATE_TRUNC": 1,
        "DATE_PART": 1, "DATE_BIN": 1, "EXTRACT": 1, "EXTRACT of seconds": 1,
    ]

    /// The same operands. Those that are taken for times check their values. A constant means what it says.
    func checkingUnits(_ operands: [Evaluate], of node: Expression) -> [Evaluate] {
        guard rules.isStrict else { return operands }
        return zip(operands, node.operands.indices).map { operand, index -> Evaluate in
            guard let check = check(ofOperand: index, of: node), node.operands[index].readsColumn,
                !isRecordTime(node.operands[index])
            else { return operand }
            return { row throws(Failure) in
                let value = try operand(row)
                try check(value)
                return value
            }
        }
    }

    private func check(ofOperand index: Int, of node: Expression) -> Check? {
        switch node.kind {
        case .cast(let type), .coercion(.type(let type)):
            guard type.isTemporal else { return nil }
        case .coercion(.instant): break
        case .arithmetic(.add), .arithmetic(.subtract):
            let other = node.operands[1 - index]
            guard other.kind == .coercion(.interval) || other.literal.flatMap(Interval.init) != nil
            else { return nil }
        case .call("TO_TIMESTAMP"): return rules.requireSeconds
        case .call(let name), .typedCall(let name, _):
            guard Self.timeArguments.contains(where: { $0 == name && $1 == index }) else {
                return nil
            }
            if name.hasPrefix("EXTRACT") || name == "DATE_PART",
                node.operands[index].kind == .arithmetic(.subtract)
            {
                return Self.requireSpan
            }
        default: return nil
        }
        return rules.requireMilliseconds
    }

    /// For a difference of which a field is taken.
    private static func requireSpan(_ value: SQLValue) throws(Failure) {
        guard value.double != nil else { return }
        throw Failure(
            "the difference is \(value.sample), and not an interval; cast both sides to TIMESTAMP")
    }
}

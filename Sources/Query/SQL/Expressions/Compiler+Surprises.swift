/// Receives surprises. A streaming query on declared sources has none.
struct SurpriseWatch {
    /// Gets the value that has caused it.
    let note: (Surprise, SQLValue, TextPlace) -> Void
    /// Whether an expression is a member of a record, whose type may differ from one to the next.
    let isMember: (Expression) -> Bool
    /// Whether the expression lies within one that rounds it.
    var isRounded = false
}

/// Puts the checks for surprises around the closures of calls, casts and divisions.
extension Compiler {
    /// The index of the argument that each function takes for an instant.
    private static let timeArguments: KeyValuePairs = [
        "FROM_UNIXTIME": 0, "FORMAT_TIMESTAMP": 0, "TIMESTAMPTOSTRING": 0, "FORMAT_DATE": 0,
        "DATE": 0, "DATE_TRUNC": 1, "DATE_PART": 1, "DATE_BIN": 1, "EXTRACT": 1,
        "EXTRACT of seconds": 1,
    ]

    /// The compiler for the operands of this node.
    func forOperands(of node: Expression) -> Compiler {
        var inner = self
        switch node.kind {
        case .call("ROUND"), .call("FLOOR"), .call("CEIL"), .call("CEILING"), .call("TRUNC"),
            .cast(.decimal), .cast(.int), .cast(.bigint), .coercion(.type(.decimal)),
            .coercion(.type(.int)), .coercion(.type(.bigint)):
            inner.watch?.isRounded = true
        default: break
        }
        return inner
    }

    /// The same operands. Those whose values can surprise in this node report it.
    func watching(_ operands: [Evaluate], of node: Expression) -> [Evaluate] {
        guard let note = watch?.note else { return operands }
        var watched = operands
        for (index, written) in node.operands.enumerated() {
            guard let check = Self.check(ofOperand: index, of: node), written.readsColumn,
                !isRecordTime(written)
            else { continue }
            watched[index] = Self.observing(operands[index]) { [place = node.place] value in
                if let surprise = check(value) { note(surprise, value, place) }
            }
        }
        return watched
    }

    private static func observing(
        _ operand: @escaping Evaluate, _ observe: @escaping (SQLValue) -> Void
    ) -> Evaluate {
        { row throws(Failure) in
            let value = try operand(row)
            observe(value)
            return value
        }
    }

    private static func check(ofOperand index: Int, of node: Expression) -> (
        (SQLValue) -> Surprise?
    )? {
        if node.kind == .concatenate || node.wasOperator { return Surprise.inJoining }
        switch node.kind {
        case .cast(.int), .cast(.bigint), .convert(_, .int), .convert(_, .bigint):
            return Surprise.inCastingToInteger
        case .cast(let type) where type.isTemporal: return Surprise.inReadingTime
        case .coercion(.instant): return Surprise.inReadingTime
        case .coercion(.type(let type)) where type.isTemporal: return Surprise.inReadingLocalTime
        case .arithmetic(.add), .arithmetic(.subtract):
            guard node.operands[1 - index].kind == .coercion(.interval) else { return nil }
            return Surprise.inReadingTime
        case .call("TO_TIMESTAMP"): return Surprise.inReadingSeconds
        case .call(let name) where Name(name).mayMeanPresent: return Surprise.inReadingPresent
        case .call(let name), .typedCall(let name, _):
            guard timeArguments.contains(where: { $0 == name && $1 == index }) else { return nil }
            return Surprise.inReadingTime
        default: return nil
        }
    }

    /// A division that reads a member; nil for another node. A cast of the dividend to an integer says what is meant.
    func watchedDivision(_ node: Expression, _ operands: [Evaluate]) -> Evaluate? {
        let integers: [Expression.Kind] = [
            .cast(.int), .cast(.bigint), .coercion(.type(.int)), .coercion(.type(.bigint)),
        ]
        guard let watch, node.kind == .arithmetic(.divide),
            node.first(where: watch.isMember) != nil,
            !integers.contains(node.operands[0].kind)
        else { return nil }
        let (dividend, divisor) = (operands[0], operands[1])
        return { [place = node.place] row throws(Failure) in
            let (left, right) = try (dividend(row), divisor(row))
            let result = try Expression.Arithmetic.divide.apply(left, right)
            if let surprise = Surprise.inDividing(left, by: right, gives: result),
                surprise != .roundedQuotient || !watch.isRounded
            {
                watch.note(surprise, left, place)
            }
            return result
        }
    }

    func watching(rounding body: @escaping Function.Body, _ node: Expression) -> Function.Body {
        guard let watch, node.readsColumn else { return body }
        return { [place = node.place] values throws(Failure) in
            if let surprise = Surprise.inRounding(values, by: body) {
                watch.note(surprise, values[0], place)
            }
            return try body(values)
        }
    }

    /// Is given a text and whether it matches. nil unless the pattern has a backslash, and there is no ESCAPE.
    func backslashCheck(ofLike node: Expression) -> ((String, Bool) -> Void)? {
        guard let watch, node.operands.count == 2, node.readsColumn,
            let pattern = node.operands[1].literal?.string, pattern.utf8.contains(0x5c),
            let escaped = try? LikePattern(pattern, escape: "\\")
        else { return nil }
        return { [place = node.place] text, matches in
            if escaped.matches(text) != matches { watch.note(.backslash, .string(text), place) }
        }
    }
}

extension Expression {
    var readsColumn: Bool {
        let column = first {
            switch $0.kind {
            case .column, .declared: true
            default: false
            }
        }
        return column != nil
    }
}

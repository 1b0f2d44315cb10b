/// Receives surprises. A streaming query on declared sources has none.
struct SurpriseWatch {
    /// Gets the value that has caused it.
    let note: (Surprise, SQLValue, TextPlace) -> Void
    /// Whether an expression is a member of a record, whose type may differ from one to the next.
    let isMember: (Expression) -> Bool
    /// Whether the expression lies within one that rounds it.
    var isRounded = false
    /// Where the divisions are that ROUND or the like covers from outside an aggregate.
    var roundedPlaces: Set<TextPlace> = []
    /// Whether an expression is a column that is declared as BIGINT.
    var isBigint: (Expression) -> Bool = { _ in false }
}

/// Puts the checks for surprises around the closures of calls, casts and divisions.
extension Compiler {
    /// The index of the argument that each function takes for an instant.
    private static let timeArguments: KeyValuePairs<String, Int> = [
        "FROM_UNIXTIME": 0, "FORMAT_TIMESTAMP": 0, "TIMESTAMPTOSTRING": 0, "FORMAT_DATE": 0,
        "DATE_TRUNC in a zone": 1, Expression.atTimeZone: 0, "AGE": 0, "DATE_TRUNC": 1,
        "DATE_PART": 1, "DATE_BIN": 1, "EXTRACT": 1,
        "EXTRACT of seconds": 1,
    ]

    /// The compiler for the operands of this node.
    func forOperands(of node: Expression) -> Compiler {
        var inner = self
        if node.rounds { inner.watch?.isRounded = true }
        return inner
    }

    /// The same operands. Those whose values can surprise in this node report it.
    func watching(_ operands: [Evaluate], of node: Expression) -> [Evaluate] {
        guard let note = watch?.note else { return operands }
        var watched = operands
        for (index, written) in node.operands.enumerated() {
            guard let check = self.check(ofOperand: index, of: node),
                written.readsColumn || written.isArrayOrJSON && node.kind == .concatenate,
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

    private func check(ofOperand index: Int, of node: Expression) -> (
        (SQLValue) -> Surprise?
    )? {
        if node.kind == .concatenate || node.wasOperator { return Surprise.inJoining }
        switch node.kind {
        case .cast(.int), .cast(.bigint), .convert(_, .int), .convert(_, .bigint):
            return Surprise.inCastingToInteger
        case .coercion(.type(.int)), .coercion(.type(.bigint)), .coercion(.smallInteger):
            guard let watch, node.first(where: watch.isMember) != nil,
                node.operands[0].kind != .coercion(.type(.double))
            else { return nil }
            return Surprise.inRoundingToEven
        case .cast(let type) where type.isTemporal: return Surprise.inReadingLocalTime
        // A conversion that typing has added has the place of its operand.
        case .convert(.string, let type)
        where type.isTemporal && node.place != node.operands[0].place:
            return Surprise.inReadingLocalTime
        case .call("DATE"): return Surprise.inReadingLocalTime
        case .coercion(.instant): return Surprise.inReadingTime
        case .coercion(.type(let type)) where type.isTemporal: return Surprise.inReadingLocalTime
        case .arithmetic(.add), .arithmetic(.subtract):
            guard node.operands[1 - index].kind == .coercion(.interval) else { return nil }
            return Surprise.inReadingTime
        case .call("TO_TIMESTAMP"): return Surprise.inReadingSeconds
        case .call(let name) where Name(name).mayMeanPresent: return Surprise.inReadingPresent
        case .call(let name), .typedCall(let name, _):
            guard Self.timeArguments.contains(where: { $0 == name && $1 == index }) else {
                return nil
            }
            let isOfSpan = name.hasPrefix("EXTRACT") || name == "DATE_PART"
            return isOfSpan && node.operands[index].kind == .arithmetic(.subtract)
                ? Surprise.inReadingSpan : Surprise.inReadingTime
        default: return nil
        }
    }

    /// A division that reads a column; nil for another node. A cast of the dividend to an integer says what is meant.
    func watchedDivision(_ node: Expression, _ operands: [Evaluate]) -> Evaluate? {
        let integers: [Expression.Kind] = [
            .cast(.int), .cast(.bigint), .coercion(.type(.int)), .coercion(.type(.bigint)),
        ]
        guard let watch, node.kind == .arithmetic(.divide), node.readsColumn else { return nil }
        let watchesQuotient =
            node.first(where: watch.isMember) != nil && !integers.contains(node.operands[0].kind)
            || node.operands.contains { $0.isFractionalInPostgres(watch) }
        let isRounded = watch.isRounded || watch.roundedPlaces.contains(node.place)
        let (dividend, divisor) = (operands[0], operands[1])
        return { [place = node.place] row throws(Failure) in
            let (left, right) = try (dividend(row), divisor(row))
            let result = try Expression.Arithmetic.divide.apply(left, right)
            if case .double = result, right.double == 0 {
                watch.note(.infiniteQuotient, left, place)
            }
            if watchesQuotient, let surprise = Surprise.inDividing(left, by: right, gives: result),
                surprise != .roundedQuotient || !isRounded
            {
                watch.note(surprise, left, place)
            }
            return result
        }
    }

    func watching(_ body: @escaping Function.Body, ofCall name: String, _ node: Expression)
        -> Function.Body
    {
        guard let watch, let check = Surprise.check(ofCall: name, node), node.readsColumn else {
            return body
        }
        return { [place = node.place] values throws(Failure) in
            if let surprise = check(values, body) {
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

extension Select {
    /// The places of the divisions that lie within something that rounds.
    var roundedDivisions: Set<TextPlace> {
        var places: Set<TextPlace> = []
        func visit(_ node: Expression, isRounded: Bool) {
            if isRounded, node.kind == .arithmetic(.divide) { places.insert(node.place) }
            for operand in node.operands { visit(operand, isRounded: isRounded || node.rounds) }
        }
        for expression in allExpressions { visit(expression, isRounded: false) }
        return places
    }
}

extension Expression {
    fileprivate var rounds: Bool {
        switch kind {
        case .call("ROUND"), .call("FLOOR"), .call("CEIL"), .call("CEILING"), .call("TRUNC"),
            .call("TO_CHAR"), .cast(.decimal), .cast(.int), .cast(.bigint),
            .coercion(.type(.decimal)),
            .coercion(.type(.int)), .coercion(.type(.bigint)):
            true
        default: false
        }
    }

    fileprivate var isArrayOrJSON: Bool { kind == .array || kind == .call(Self.jsonLiteral) }

    /// Whether typing has made an integer of what is a NUMERIC in PostgreSQL: ROUND, or the SUM of a BIGINT.
    fileprivate func isFractionalInPostgres(_ watch: SurpriseWatch) -> Bool {
        switch kind {
        case .typedCall("ROUND", .bigint): true
        case .cast(.bigint):
            operands[0].kind == .call("SUM") && operands[0].first(where: watch.isBigint) != nil
        case .arithmetic, .negate, .orNull, .call("COALESCE"), .call("NULLIF"):
            operands.contains { $0.isFractionalInPostgres(watch) }
        default: false
        }
    }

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

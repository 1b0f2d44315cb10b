internal import ApusPrimitives

/// PostgreSQL's operators on arrays, JSON and times. Each becomes a call, so later stages need no node for it.
extension Parser {
    /// The operator that comes next, if it is one of those that `furtherOperation` reads.
    ///
    /// `@` can be part of a name, so the lexer leaves `@>` and `<@` in two tokens.
    var furtherOperator: (name: String, tokens: Int, strength: Strength)? {
        switch next.keyword {
        case "?", "?|", "?&", "&&", "#>", "#>>": return (next.keyword, 1, .concatenation)
        case "^": return ("POWER", 1, .power)
        case "@" where peek(1).keyword == ">" && peek(1).isAttached:
            return ("@>", 2, .concatenation)
        case "<" where peek(1).keyword == "@" && peek(1).isAttached:
            let isOperand =
                [.string, .word, .quotedName].contains(peek(2).kind)
                || ["(", "?"].contains(peek(2).keyword)
            return isOperand && !Self.reserved.contains(peek(2).keyword)
                ? ("<@", 2, .concatenation) : nil
        case "AT" where peek(1).keyword == "TIME" && peek(2).keyword == "ZONE":
            return (Expression.atTimeZone, 3, .zone)
        case "SIMILAR" where peek(1).keyword == "TO": return ("SIMILAR TO", 0, .comparison)
        case "ISNULL", "NOTNULL":
            // At the end of an item of SELECT, these words are an alias.
            let mayBeAlias = [",", "FROM"].contains(peek(1).keyword)
            return mayBeAlias ? nil : (next.keyword, 1, .comparison)
        case "COLLATE" where peek(1).kind == .quotedName, "OVERLAPS" where peek(1).keyword == "(",
            "&", "|", "#":
            return ("", 0, .concatenation)
        default: return nil
        }
    }

    mutating func furtherOperation(_ left: Expression) throws(SQLError) -> Expression {
        let place = next.place
        guard let (name, tokens, strength) = furtherOperator, !name.isEmpty else {
            throw .unsupported("the operator \(next.keyword)", at: place)
        }
        if name == "SIMILAR TO" { return try similarity(left) }
        for _ in 0..<tokens { advance() }
        if strength == .comparison {
            let test = try Expression(.isNull, [left], at: place)
            return name == "ISNULL" ? test : try Expression(.not, [test], at: place)
        }
        return try Self.operation(name, left, expression(above: strength), at: place)
    }

    private static func operation(
        _ name: String, _ left: Expression, _ right: Expression, at place: TextPlace
    ) throws(SQLError) -> Expression {
        switch name {
        case "#>", "#>>":
            guard case let path = try right.asArray(readsNumbers: false), path.kind == .array else {
                throw .unsupported("a computed path", at: right.place, "write it as '{a,b}'")
            }
            return try left.part(at: path.operands, asText: name == "#>>")
        case "?|", "?&", "&&":
            let list = try name == "&&" ? right.asArrayOfText() : right.asArray(readsNumbers: false)
            return try Expression(.call(name), [left, list], at: place)
        case "@>", "<@":
            let sides = try (name == "@>" ? [left, right] : [right, left]).map {
                side throws(SQLError) in
                side.isJSONText ? try side.asJSON() : try side.asArrayOfText()
            }
            return try Expression(.call("@>"), sides, at: place)
        case Expression.atTimeZone:
            if left.kind == .call(name) {
                guard left.operands.count < 12 else {
                    throw SQLError("a time may pass through at most 10 zones", at: place)
                }
                return try Expression(left.kind, left.operands + [right], at: place)
            }
            let isLocal = Expression(literal: .boolean(left.isLocalTime), at: place)
            return try Expression(.call(name), [left, isLocal, right], at: place)
        default: return try Expression(.call(name), [left, right], at: place)
        }
    }

    /// `SIMILAR TO 'pattern'`, which is translated into a regular expression.
    mutating func similarity(_ left: Expression) throws(SQLError) -> Expression {
        let place = advance().place
        try expect("TO")
        guard let pattern = try expression(above: .comparison).literal?.string,
            next.keyword != "ESCAPE"
        else {
            throw .unsupported("SIMILAR TO with ESCAPE or a computed pattern", at: place, "use ~")
        }
        var translated = ""
        var isEscaped = false
        // What has been read of a class. A bracket that is its first member, or ends a name, does not close it.
        var members: [Unicode.Scalar]?
        var isInName = false
        for scalar in pattern.unicodeScalars {
            switch scalar {
            case "]" where !isEscaped && !isInName && members != [] && members != ["^"]:
                members = nil
            case _ where members != nil:
                isInName = isInName ? scalar != "]" : scalar == ":" && members?.last == "["
                members?.append(isEscaped ? "x" : scalar)
            case _ where isEscaped: break
            case "[": members = []
            case "%", "_":
                translated += scalar == "%" ? ".*" : "."
                continue
            case ".", "^", "$": translated += "\\"
            default: break
            }
            isEscaped = scalar == "\\" && !isEscaped
            translated.unicodeScalars.append(scalar)
        }
        let whole = Expression(literal: .string("^(?:\(translated))$"), at: place)
        return try Expression(.call("REGEXP_LIKE"), [left, whole], at: place)
    }

    /// After `TRIM(`. nil unless it is written `TRIM([BOTH | LEADING | TRAILING] [characters] FROM text)`.
    mutating func trimming(at place: TextPlace) throws(SQLError) -> Expression? {
        let sides: KeyValuePairs = ["BOTH": "BTRIM", "LEADING": "LTRIM", "TRAILING": "RTRIM"]
        let follower = peek(1)
        let isOperand =
            [.string, .quotedName].contains(follower.kind)
            || ["FROM", "?"].contains(follower.keyword)
            || follower.kind == .word && !Self.reserved.contains(follower.keyword)
        let side = isOperand ? sides.first { $0.key == next.keyword }?.value : nil
        guard side != nil || next.keyword == "FROM" || follower.keyword == "FROM" else {
            return nil
        }
        if side != nil { advance() }
        var operands = next.keyword == "FROM" ? [] : [try expression()]
        if take("FROM") { operands.insert(try expression(), at: 0) }
        try expect(")")
        return try Expression(.call(side ?? "BTRIM"), operands, at: place)
    }

    /// After `MAKE_INTERVAL(`. Its arguments come in order, or are named as in `days => 3`.
    mutating func intervalOfParts(at place: TextPlace) throws(SQLError) -> Expression {
        let names = ["YEARS", "MONTHS", "WEEKS", "DAYS", "HOURS", "MINS", "SECS"]
        var parts = names.map { _ in Expression(literal: 0, at: place) }
        for position in names.indices where next.keyword != ")" {
            if position > 0 { try expect(",") }
            var index = position
            if ["=>", ":="].contains(peek(1).keyword) {
                guard let named = names.firstIndex(of: next.keyword) else {
                    throw expected("one of \(names.joined(separator: ", "))")
                }
                index = named
                advance()
                advance()
            }
            parts[index] = try expression()
        }
        try expect(")")
        return try Expression(.call("MAKE_INTERVAL"), parts, at: place)
    }
}

extension Expression {
    static let atTimeZone = "AT TIME ZONE"

    /// Whether PostgreSQL would give it the type of a timestamp without a zone, as far as its text shows.
    fileprivate var isLocalTime: Bool {
        switch kind {
        case .cast(.timestamp), .coercion(.type(.timestamp)): form != .instant
        case .call(Self.atTimeZone): operands[0].isLocalTime == operands.count.isMultiple(of: 2)
        case .call("MAKE_TIMESTAMP"): true
        case .call("DATE_TRUNC"), .call("DATE_BIN"): operands.count > 1 && operands[1].isLocalTime
        case .call("MIN"), .call("MAX"), .call("COALESCE"): operands.contains(where: \.isLocalTime)
        case .arithmetic:
            operands.contains {
                $0.isLocalTime || $0.kind == .cast(.date) || $0.kind == .coercion(.type(.date))
            }
        default: false
        }
    }
}

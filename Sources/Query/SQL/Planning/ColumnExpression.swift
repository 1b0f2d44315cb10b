internal import ApusPatterns

/// The part of an expression that loops over columns can compute. Only the row evaluator can compute the rest.
indirect enum ColumnExpression: Sendable {
    case undecided
    case slot(Int)
    case constant(SQLValue)
    case comparison(Expression.Comparison, Self, Self)
    /// With the range that an integer result must fit.
    case arithmetic(Expression.Arithmetic, Self, Self, ClosedRange<Int64>)
    /// With whether null must be told from false.
    case and(Self, Self, isExact: Bool)
    case or(Self, Self)
    case not(Self)
    case function(ColumnFunction, Self)
    case changingCase(Self, toUpper: Bool)
    case isNull(Self)
    case isIn(Self, [SQLValue])
    case like(Self, LikePattern, length: Int)
    /// With the place of its `InnerMember`, if it has one.
    case member(Name, of: Self, TextPlace?)
    case choice(when: Self, then: Self, otherwise: Self)
    case coalesce(Self, Self)

    /// A larger expression is left to the row evaluator, whose budget then bounds its work.
    private static let mostNodes = 2000
    /// Each operand of AND, OR, CASE and COALESCE adds a level.
    private static let mostOperands = 64

    /// Call it after the expression has been compiled, so that its columns have their slots.
    ///
    /// - Parameter asCondition: whether null and false come to the same for whoever gets the value.
    init(_ node: Expression, _ columns: Columns, _ rules: Rules, asCondition: Bool) {
        if let (source, kind, inner) = columns.target(of: node) {
            let slot = source.flatMap { columns.fields[$0].first { $0.kind == kind }?.slot }
            let whole = slot.map(Self.slot) ?? .undecided
            self = inner.map { .member($0, of: whole, node.place) } ?? whole
        } else if node.size > Self.mostNodes
            || node.operands.count > Self.mostOperands && node.kind != .isIn
        {
            self = .undecided
        } else {
            let parts = Self.operands(of: node, columns, rules, isCondition: asCondition)
            let whole =
                Self.combining(parts, in: node, isExact: rules.isStrict && !asCondition)
                ?? .undecided
            let hidesNull = node.isLogic && !rules.isStrict && !asCondition
            self = hidesNull ? .coalesce(whole, .constant(false)) : whole
        }
    }

    /// The conditions that must all hold; nil if there are none.
    init?(all conditions: [Clause]) {
        guard let first = conditions.first?.inColumns else { return nil }
        let rest = conditions.dropFirst().prefix(Self.mostOperands).map(\.inColumns)
        self = (rest + (conditions.count - 1 > rest.count ? [.undecided] : [])).reduce(first) {
            .and($0, $1, isExact: false)
        }
    }

    /// Whether no part of it is left to the row evaluator from the start.
    var isWhole: Bool {
        switch self {
        case .undecided: false
        case .slot, .constant: true
        case .not(let one), .function(_, let one), .changingCase(let one, _), .isNull(let one),
            .isIn(let one, _), .like(let one, _, _), .member(_, let one, _):
            one.isWhole
        case .comparison(_, let left, let right), .arithmetic(_, let left, let right, _),
            .and(let left, let right, _), .or(let left, let right), .coalesce(let left, let right):
            left.isWhole && right.isWhole
        case .choice(let when, let then, let otherwise):
            when.isWhole && then.isWhole && otherwise.isWhole
        }
    }

    /// A time in quotes is a number if it is compared with a record's time.
    private static func operands(
        of node: Expression, _ columns: Columns, _ rules: Rules, isCondition: Bool
    ) -> [Self] {
        let compares = node.isLogic && node.kind != .and && node.kind != .or
        let hasTime = compares && node.operands.contains { columns.target(of: $0)?.kind == .time }
        return node.operands.enumerated().map { index, operand in
            guard hasTime, let time = try? Compiler.milliseconds(in: operand) else {
                return Self(
                    operand, columns, rules,
                    asCondition: node.hasCondition(at: index, isCondition: isCondition))
            }
            return .constant(.integer(time))
        }
    }

    private static func combining(_ parts: [Self], in node: Expression, isExact: Bool) -> Self? {
        if let function = ColumnFunction(node), !parts.isEmpty {
            return .function(function, node.kind == .call("DATE_TRUNC") ? parts[1] : parts[0])
        }
        switch node.kind {
        case .literal(let value): return .constant(value)
        case .negate: return parts[0].constant.flatMap { try? $0.negated() }.map(constant)
        case .orNull: return parts[0]
        case .not: return .not(parts[0])
        case .isNull: return .isNull(parts[0])
        case .member(let name): return .member(name, of: parts[0], node.place)
        case .comparison(let comparison): return .comparison(comparison, parts[0], parts[1])
        case .arithmetic(let sign): return .arithmetic(sign, parts[0], parts[1], .min ... .max)
        case .typedArithmetic(let sign, .int):
            return .arithmetic(sign, parts[0], parts[1], Int64(Int32.min)...Int64(Int32.max))
        case .and where parts.count > 1:
            return parts.dropFirst().reduce(parts[0]) { .and($0, $1, isExact: isExact) }
        case .or where parts.count > 1: return parts.dropFirst().reduce(parts[0], or)
        case .between:
            // A column may stand twice, but an expression that does would double with each level.
            guard node.operands[0].size <= 8 else { return nil }
            return .and(
                .comparison(.atLeast, parts[0], parts[1]), .comparison(.atMost, parts[0], parts[2]),
                isExact: isExact)
        case .isIn:
            let list = parts.dropFirst().compactMap(\.constant)
            return list.count == parts.count - 1 ? .isIn(parts[0], list) : nil
        case .like:
            // Without ESCAPE, a backslash depends on the dialect.
            let escape = parts.count == 3 ? parts[2].constant?.string?.unicodeScalars.first : nil
            guard let text = parts[1].constant?.string, text.utf8.count <= 1000,
                escape != nil || !text.utf8.contains(0x5c),
                let pattern = try? LikePattern(text, escape: escape)
            else { return nil }
            return .like(parts[0], pattern, length: text.utf8.count)
        case .choice(hasSubject: false):
            return stride(from: 0, to: parts.count - 1, by: 2).reversed().reduce(
                parts[parts.count - 1]
            ) {
                .choice(when: parts[$1], then: parts[$1 + 1], otherwise: $0)
            }
        case .call("LOWER"), .call("LCASE"): return .changingCase(parts[0], toUpper: false)
        case .call("UPPER"), .call("UCASE"): return .changingCase(parts[0], toUpper: true)
        case .call("->") where parts.count == 2, .call("->>") where parts.count == 2:
            guard let key = parts[1].constant?.string else { return nil }
            let member = Self.member(Name(key, isQuoted: true), of: parts[0], nil)
            return node.kind == .call("->") ? member : .function(.text, member)
        case .call("COALESCE"), .call("IFNULL"):
            return parts.dropFirst().reduce(parts[0], coalesce)
        default: return nil
        }
    }

    private var constant: SQLValue? { if case .constant(let value) = self { value } else { nil } }
}

/// A cast, or a function of one value, that loops over columns can compute.
enum ColumnFunction: Sendable {
    case timestamp, date, double, bigint, text, length
    case truncation(TimeField)
    case search(PatternTable)

    /// nil for another node. Its other operands are constants.
    init?(_ node: Expression) {
        switch node.kind {
        case _ where node.castsToTimestamp, .convert(.string, .timestamp),
            .convert(.date, .timestamp):
            self = .timestamp
        case .cast(.date), .coercion(.type(.date)), .call("DATE"): self = .date
        case .cast(.double), .coercion(.type(.double)), .convert(.int, .double),
            .convert(.bigint, .double):
            self = .double
        case .cast(.bigint), .coercion(.type(.bigint)): self = .bigint
        case .cast(.string), .coercion(.type(.string)): self = .text
        case .call("LEN"), .call("LENGTH"), .call("CHAR_LENGTH"): self = .length
        case .call("REGEXP_LIKE"):
            let texts = node.operands.dropFirst().compactMap(\.literal?.string)
            guard let text = texts.first, texts.count == node.operands.count - 1,
                let table = try? PostgresPattern(text, flags: texts.dropFirst().joined())
                    .makeTable()
            else { return nil }
            self = .search(table)
        case .call("DATE_TRUNC"):
            guard let name = node.operands[0].literal?.string,
                let unit = try? TimeField(named: name)
            else { return nil }
            self = .truncation(unit)
        default: return nil
        }
    }
}

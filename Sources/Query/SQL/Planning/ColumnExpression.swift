/// The part of an expression that loops over columns can compute. Only the row evaluator can compute the rest.
indirect enum ColumnExpression: Sendable {
    case undecided
    case slot(Int)
    case constant(SQLValue)
    case comparison(Expression.Comparison, Self, Self)
    /// With the range that an integer result must fit.
    case arithmetic(Expression.Arithmetic, Self, Self, ClosedRange<Int64>)
    /// AND if false decides it, and OR if true does.
    case decidedBy(Bool, Self, Self)
    case not(Self)
    /// A condition that is used as a value, where it matters whether a null has decided it.
    case value(Self)
    case isNull(Self)
    case isIn(Self, [SQLValue])
    case like(Self, LikePattern, length: Int)
    /// With the place of its `InnerMember`.
    case member(Name, of: Self, TextPlace)
    case choice(when: Self, then: Self, otherwise: Self)
    case coalesce(Self, Self)

    /// A larger expression is left to the row evaluator, whose budget then bounds its work.
    private static let mostNodes = 2000
    /// Each operand of AND, OR, CASE and COALESCE adds a level.
    private static let mostOperands = 64

    /// Call it after the expression has been compiled, so that its columns have their slots.
    ///
    /// - Parameter asCondition: whether null and false come to the same for whoever gets the value.
    init(_ node: Expression, _ columns: Columns, asCondition: Bool) {
        if let (source, kind, inner) = columns.target(of: node) {
            let slot = source.flatMap { columns.fields[$0].first { $0.kind == kind }?.slot }
            let whole = slot.map(Self.slot) ?? .undecided
            self = inner.map { .member($0, of: whole, node.place) } ?? whole
        } else if node.size > Self.mostNodes
            || node.operands.count > Self.mostOperands && node.kind != .isIn
        {
            self = .undecided
        } else {
            let whole = Self.combining(Self.operands(of: node, columns), in: node) ?? .undecided
            self = node.isLogic && !asCondition ? .value(whole) : whole
        }
    }

    /// A time in quotes is a number if it is compared with a record's time.
    private static func operands(of node: Expression, _ columns: Columns) -> [Self] {
        let compares =
            if case .comparison = node.kind { true } else {
                node.kind == .between || node.kind == .isIn
            }
        let hasTime = compares && node.operands.contains { columns.target(of: $0)?.kind == .time }
        return node.operands.enumerated().map { index, operand in
            guard hasTime, let time = try? Compiler.milliseconds(in: operand) else {
                return Self(
                    operand, columns, asCondition: node.kind == .not || node.hasCondition(at: index)
                )
            }
            return .constant(.integer(time))
        }
    }

    private static func combining(_ parts: [Self], in node: Expression) -> Self? {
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
        case .and where parts.count > 1, .or where parts.count > 1:
            return parts.dropFirst().reduce(parts[0]) { .decidedBy(node.kind == .or, $0, $1) }
        case .between:
            // A column may stand twice, but an expression that does would double with each level.
            guard node.operands[0].size <= 8 else { return nil }
            // After a null, the row evaluator may still compute the upper bound, and warn about that.
            guard parts[2].constant != nil || !node.operands[2].isComputed else { return nil }
            return .decidedBy(
                false, .comparison(.atLeast, parts[0], parts[1]),
                .comparison(.atMost, parts[0], parts[2]))
        case .isIn:
            let list = parts.dropFirst().compactMap(\.constant)
            return list.count == parts.count - 1 ? .isIn(parts[0], list) : nil
        case .like where parts.count == 2:
            guard let text = parts[1].constant?.string, text.utf8.count <= 1000,
                !text.utf8.contains(0x5c),
                let pattern = try? LikePattern(text, escape: nil)
            else { return nil }
            return .like(parts[0], pattern, length: text.utf8.count)
        case .choice(hasSubject: false):
            return stride(from: 0, to: parts.count - 1, by: 2).reversed().reduce(
                parts[parts.count - 1]
            ) {
                .choice(when: parts[$1], then: parts[$1 + 1], otherwise: $0)
            }
        case .call("COALESCE"), .call("IFNULL"):
            return parts.dropFirst().reduce(parts[0], coalesce)
        default: return nil
        }
    }

    private var constant: SQLValue? { if case .constant(let value) = self { value } else { nil } }
}

/// Bounds the work of checking one statement, in which a short name can stand for a large type or expression.
final class TypingBudget {
    private var left = 2_000_000

    func spend(_ parts: Int, at place: TextPlace) throws(SQLError) {
        left -= parts
        guard left < 0 else { return }
        throw SQLError(
            "the statement's expressions and their types have more than 2 million parts; split it",
            at: place)
    }

    /// Pays for one mention of a name that stands for the value.
    func mention(_ value: TypedExpression, at place: TextPlace) throws(SQLError) -> TypedExpression
    {
        try spend(value.expression.size + (value.type?.size ?? 0), at: place)
        return value
    }

    /// Pays for finding the operands' common type, which may have the members of all, and for converting each.
    func unify(_ operands: [TypedExpression], at place: TextPlace) throws(SQLError) {
        guard case let types = operands.compactMap(\.type).filter(\.isNested), types.count > 1
        else { return }
        try spend(types.count * Set(types).reduce(0) { $0 + $1.size }, at: place)
    }
}

/// An expression whose value is null or conforms exactly to its type.
struct TypedExpression {
    var expression: Expression
    /// nil only for a bare NULL.
    var type: SQLType?
    /// Whether it is a whole number that PostgreSQL would type as NUMERIC, so that its quotient has a fraction.
    var isNumeric = false
}

extension TypedExpression {
    init(_ kind: Expression.Kind, _ operands: [Expression], _ type: SQLType?, at place: TextPlace)
        throws(SQLError)
    {
        self.init(expression: try Expression(kind, operands, at: place), type: type)
    }

    var place: TextPlace { expression.place }
    var typeName: String { type?.description ?? "NULL" }

    /// Casts it, unless its values have that type already. A literal stays a literal.
    func converted(to target: SQLType) throws(SQLError) -> Expression {
        guard let type, type != target, (type, target) != (.int, .bigint) else { return expression }
        let convert = try type.conversion(to: target, at: place)
        guard let value = expression.literal else {
            return try Expression(.convert(from: type, to: target), [expression], at: place)
        }
        do throws(Failure) {
            return Expression(
                literal: try convert(value), at: place, isParameter: expression.isParameter)
        } catch {
            throw SQLError(error.reason, at: place)
        }
    }

    /// - Parameter role: what it is, such as "a condition".
    func widened(to target: SQLType, as role: String) throws(SQLError) -> Expression {
        guard let type, !type.widens(to: target) else { return try converted(to: target) }
        throw SQLError(
            "\(role) must be \(target), and this is \(type)\(advice(toGet: target))", at: place)
    }

    /// Such as "; use FROM_UNIXTIME", or empty.
    func advice(toGet target: SQLType) -> String {
        if (try? type?.conversion(to: target, at: place)) != nil {
            return "; use CAST(… AS \(target))"
        }
        return type?.function(giving: target).map { "; use \($0)" } ?? ""
    }

    /// The same, but null if it fails, so that the expression around it goes on.
    func orNull() throws(SQLError) -> TypedExpression {
        if expression.operands.isEmpty { return self }
        switch expression.kind {
        case .convert, .array, .map, .structure: return self
        default: return try TypedExpression(.orNull, [expression], type, at: place)
        }
    }
}

extension SQLValue {
    /// The narrowest type; nil for null, an array or an object.
    var literalType: SQLType? {
        switch self {
        case .null, .array: nil
        case .object: Instant(self) == nil ? nil : .timestamp
        case .boolean: .boolean
        case .integer(let number): Int32(exactly: number) == nil ? .bigint : .int
        case .double: .double
        case .decimal(let number):
            .capped(
                whole: max(String(number.unscaled.magnitude).count - number.scale, 1),
                scale: number.scale)
        case .string: .string
        case .bytes: .bytes
        case .date: .date
        case .time: .time
        case .timestamp: .timestamp
        }
    }
}

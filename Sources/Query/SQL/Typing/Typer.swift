internal import ApusPrimitives

/// Finds the type of an expression over declared columns, and rewrites it so that its values conform to that type.
///
/// Equal expressions give equal results. What a node needs of an operand is put around that operand, so a term of
/// GROUP BY can be found within a larger expression. Only literals are replaced.
struct Typer {
    let rules: Rules
    /// Is asked about each node first. Returns nil for a node that it leaves to the typer.
    let lookUp: (Expression) throws(SQLError) -> TypedExpression?
    /// Whether a typed node is a record's or a window's time, which may be compared with a date in quotes.
    let isRecordTime: (Expression) -> Bool
    var budget = TypingBudget()
    /// The columns of each.
    var subqueries: [Subquery: [SQLField]] = [:]

    /// Keep this small: it is on the stack once for each level.
    func check(_ expression: Expression) throws(SQLError) -> TypedExpression {
        if let found = try lookUp(expression) {
            return try budget.mention(found, at: expression.place)
        }
        try Compiler.requireKnown(expression)
        var operands: [TypedExpression] = []
        for operand in expression.operands { operands.append(try check(operand)) }
        return try combineWithinBudget(expression, operands)
    }

    private func combineWithinBudget(_ node: Expression, _ operands: [TypedExpression])
        throws(SQLError) -> TypedExpression
    {
        switch node.kind {
        case .structure: break
        default: try budget.unify(operands, at: node.place)
        }
        var result = try combine(node, operands)
        result.isNumeric =
            rules.isStrict && result.type == .bigint && node.isNumeric(with: operands)
        try budget.spend(result.type?.size ?? 1, at: node.place)
        return result
    }

    private func combine(_ node: Expression, _ operands: [TypedExpression]) throws(SQLError)
        -> TypedExpression
    {
        let place = node.place
        func condition(_ operands: [Expression]) throws(SQLError) -> TypedExpression {
            try TypedExpression(node.kind, operands, .boolean, at: place)
        }
        func all(_ type: SQLType, as role: String) throws(SQLError) -> [Expression] {
            try operands.map { operand throws(SQLError) in try operand.widened(to: type, as: role) }
        }
        switch node.kind {
        case .literal(let value):
            guard value.isNull || value.literalType != nil else {
                throw .unsupported(
                    "a parameter of type \(value.typeName)", at: place,
                    "write a constructor, as in ARRAY[?, ?]")
            }
            return TypedExpression(expression: node, type: value.literalType)
        case .column, .declared: throw SQLError("a column is not allowed here", at: place)
        case .not, .and, .or: return try condition(all(.boolean, as: "a condition"))
        case .like: return try condition(all(.string, as: "an operand of LIKE"))
        case .isNull: return try condition(operands.map(\.expression))
        case .comparison, .between, .isDistinct, .isIn:
            return try condition(compared(operands, by: node.kind))
        case .negate: return try Self.negation(operands[0], at: place)
        case .arithmetic(.divide) where rules.isStrict:
            return try Self.quotient(operands[0], operands[1], at: place)
        case .arithmetic(let sign), .typedArithmetic(let sign, _):
            return try Self.arithmetic(sign, operands[0], operands[1], at: place)
        case .choice(let hasSubject):
            return try Self.choice(operands, hasSubject: hasSubject, at: place)
        case .cast(let type) where rules.isStrict && type.isCastAsCoercion:
            return try Self.coercion(.type(type), of: operands[0], at: place)
        case .cast(let type), .convert(_, let type):
            return try Self.cast(operands[0], to: type, at: place)
        case .coercion(let target): return try Self.coercion(target, of: operands[0], at: place)
        case .over: throw .misplacedWindowCall(at: place)
        case .statistic(let statistic): throw .misplacedAggregate(statistic.title, at: place)
        case .subquery(let query, let use): return try subquery(node, query, use, operands)
        case .member(let name): return try Self.member(name, of: operands[0], at: place)
        case .element: return try Self.element(operands[1], of: operands[0], at: place)
        case .concatenate:
            return try Self.call(rules.isStrict ? "||" : "CONCAT", node, Self.joinable(operands))
        case .call(let name), .typedCall(let name, _): return try Self.call(name, node, operands)
        case .array, .map, .structure: return try Self.constructor(node, operands)
        case .orNull: return try operands[0].orNull()
        }
    }

    private static func cast(_ value: TypedExpression, to target: SQLType, at place: TextPlace)
        throws(SQLError) -> TypedExpression
    {
        guard let type = value.type else {
            return TypedExpression(expression: value.expression, type: target)
        }
        _ = try type.conversion(to: target, at: place)
        if value.expression.literal != nil, let literal = try? value.converted(to: target) {
            return TypedExpression(expression: literal, type: target)
        }
        return try TypedExpression(
            .convert(from: type, to: target), [value.expression], target, at: place)
    }

    private static func choice(_ operands: [TypedExpression], hasSubject: Bool, at place: TextPlace)
        throws(SQLError) -> TypedExpression
    {
        let conditions = stride(from: hasSubject ? 1 : 0, to: operands.count - 1, by: 2)
        let results = conditions.map { $0 + 1 } + [operands.count - 1]
        let type = try commonType(
            of: results.map { operands[$0] }, "the results of CASE", adaptsLiterals: false,
            at: place)
        var rewritten = operands.map(\.expression)
        for index in results { rewritten[index] = try operands[index].converted(to: type) }
        for index in conditions {
            rewritten[index] =
                try hasSubject
                ? comparand(operands[index], with: operands[0], needsOrder: false)
                : operands[index].widened(to: .boolean, as: "a condition")
        }
        if hasSubject, operands[0].type?.isNested == true {
            let compared = [0] + conditions
            for (index, value) in zip(
                compared, try listed(compared.map { operands[$0] }, of: "CASE"))
            { rewritten[index] = value }
        }
        return try TypedExpression(.choice(hasSubject: hasSubject), rewritten, type, at: place)
    }

    static func member(_ name: Name, of whole: TypedExpression, at place: TextPlace)
        throws(SQLError) -> TypedExpression
    {
        guard case .structure(let fields)? = whole.type else {
            let advice = if case .map? = whole.type { "; use ['\(name.text)']" } else { "" }
            throw SQLError(
                "only a STRUCT has members, and this is \(whole.typeName)\(advice)", at: place)
        }
        let names = fields.map(\.name)
        guard let index = name.index(amongDeclared: names) else {
            throw SQLError(
                "the struct has no member \(name.text)\(name.text.text.hint(among: names))",
                at: place)
        }
        return try TypedExpression(
            .member(Name(names[index], isQuoted: true)), [whole.expression], fields[index].type,
            at: place)
    }

    static func element(
        _ index: TypedExpression, of whole: TypedExpression, at place: TextPlace
    ) throws(SQLError) -> TypedExpression {
        switch whole.type {
        case .array(let type)?, .map(let type)?:
            let index = try index.widened(
                to: whole.type == .map(type) ? .string : .bigint, as: "the subscript")
            return try TypedExpression(.element, [whole.expression, index], type, at: place)
        default:
            let advice = if case .structure? = whole.type { "; use ->" } else { "" }
            throw SQLError(
                "only an ARRAY or a MAP takes a subscript, and this is \(whole.typeName)\(advice)",
                at: place)
        }
    }

    /// An argument that is itself a call is null if it fails, so COALESCE can try one call after another.
    private static func call(_ name: String, _ node: Expression, _ operands: [TypedExpression])
        throws(SQLError) -> TypedExpression
    {
        if let part = try part(name, operands, at: node.place) { return part }
        if let test = try textComparison(name, operands, at: node.place) { return test }
        let function = try Compiler.function(name, node)
        let shown = node.kind == .concatenate ? "||" : name
        let types: Signature.Types
        do throws(Failure) { types = try function.signature.resolve(operands.map(\.type)) } catch {
            let given = operands.prefix(10).map(\.typeName).joined(separator: ", ")
            throw SQLError(
                "\(shown) takes \(error.reason), and has \(given); use CAST", at: node.place)
        }
        var arguments: [Expression] = []
        for (index, var operand) in operands.enumerated() {
            switch operand.expression.kind {
            case .call, .typedCall: operand = try operand.orNull()
            default: break
            }
            let parameter = types.parameters[min(index, types.parameters.count - 1)]
            arguments.append(
                try operand.widened(to: parameter, as: "argument \(index + 1) of \(shown)"))
        }
        return try TypedExpression(
            function.variant == nil ? .call(name) : .typedCall(name, types.result), arguments,
            types.result, at: node.place)
    }
}

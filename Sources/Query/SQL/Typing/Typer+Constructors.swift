internal import ApusPrimitives

extension Typer {
    /// A part that fails is null, and the others are kept.
    static func constructor(_ node: Expression, _ operands: [TypedExpression]) throws(SQLError)
        -> TypedExpression
    {
        let parts = try operands.map { operand throws(SQLError) in try operand.orNull() }
        let result =
            switch node.kind {
            case .structure(let names): try structure(names, parts, at: node.place)
            case .map: try map(parts, at: node.place)
            default: try array(parts, at: node.place)
            }
        var room = SQLType.mostParts
        func fits(_ type: SQLType, level: Int) -> Bool {
            guard let inner = type.innerTypes else { return true }
            room -= inner.count
            return room >= 0 && level < SQLType.mostLevels
                && inner.allSatisfy { fits($0, level: level + 1) }
        }
        guard let type = result.type, fits(type, level: 0) else {
            throw SQLError(
                "a type may have at most \(SQLType.mostLevels) levels and \(SQLType.mostParts) parts",
                at: node.place)
        }
        return result
    }

    private static func array(_ parts: [TypedExpression], at place: TextPlace) throws(SQLError)
        -> TypedExpression
    {
        let type = try commonType(of: parts, "the elements of an ARRAY", at: place)
        let elements = try parts.map { part throws(SQLError) in try part.converted(to: type) }
        return try TypedExpression(.array, elements, .array(type), at: place)
    }

    private static func map(_ parts: [TypedExpression], at place: TextPlace) throws(SQLError)
        -> TypedExpression
    {
        let starts = stride(from: 0, to: parts.count, by: 2)
        let (keys, values) = (starts.map { parts[$0] }, starts.map { parts[$0 + 1] })
        guard try commonType(of: keys, "the keys of a MAP", at: place) == .string else {
            throw .mapKeys(at: place)
        }
        let type = try commonType(of: values, "the values of a MAP", at: place)
        var operands: [Expression] = []
        for (key, value) in zip(keys, values) {
            var name = try key.converted(to: .string)
            if name.literal?.string == nil {
                // This is how ksqlDB writes a null key.
                name = try Expression(
                    .call("IFNULL"), [name, Expression(literal: "null", at: place)], at: place)
            }
            operands += [name, try value.converted(to: type)]
        }
        return try TypedExpression(.map, operands, .map(type), at: place)
    }

    private static func structure(_ names: [Name], _ parts: [TypedExpression], at place: TextPlace)
        throws(SQLError) -> TypedExpression
    {
        var (fields, taken) = ([SQLField](), Set<ExactString>())
        for (name, part) in zip(names.map(\.declared), parts) {
            guard taken.insert(name.exact).inserted else {
                throw .repeatedMember(name, at: part.place)
            }
            fields.append(
                SQLField(name, try commonType(of: [part], "the member \(name)", at: part.place)))
        }
        return try TypedExpression(
            .structure(fields.map { Name($0.name, isQuoted: true) }), parts.map(\.expression),
            .structure(fields), at: place)
    }

    // MARK: Lists

    /// - Parameter adaptsLiterals: whether a literal follows the values before it, so that `1, '2'` are two
    ///   numbers and `'1', 2` are two strings.
    static func commonType(
        of values: [TypedExpression], _ role: String, adaptsLiterals: Bool = true,
        at place: TextPlace
    ) throws(SQLError) -> SQLType {
        var common: SQLType?
        for value in values {
            guard let type = value.type else { continue }
            let before = common ?? type
            common = before.common(
                with: adaptsLiterals ? adapted(value.expression, type, to: before) : type)
            guard common != nil else {
                throw SQLError(
                    "\(role) must have one type, and this is \(type) after \(before)"
                        + value.advice(toGet: before), at: value.place)
            }
        }
        guard let common else {
            throw SQLError(
                "the type of \(role) is not known; give a value, or CAST(NULL AS type)", at: place)
        }
        return common
    }

    /// The type that an expression has once its literals are read as the target suggests.
    private static func adapted(_ node: Expression, _ type: SQLType, to target: SQLType) -> SQLType
    {
        if type == target { return type }
        switch (node.kind, type, target) {
        case (.literal(.string(let text)), _, .boolean) where text.truth != nil: return .boolean
        case (.literal(.string(let text)), _, _) where target.isNumber:
            let number =
                Int64(text.trimmed).map(SQLValue.integer)
                ?? SQLDecimal(text.trimmed).map(SQLValue.decimal)
            return number?.literalType ?? type
        case (.literal, _, .string) where type.hasPlainText: return .string
        case (.array, .array(let own), .array(let other)), (.map, .map(let own), .map(let other)):
            let values = node.operands.enumerated().filter {
                (node.kind == .array || !$0.isMultiple(of: 2)) && $1.literal != .null
            }
            let inner = SQLType.common(values.map { adapted($1, own, to: other) }) ?? own
            return node.kind == .array ? .array(inner) : .map(inner)
        case (.structure, .structure(var fields), .structure(let others)):
            for case (let own, let other?) in others.indexes(of: fields).enumerated() {
                fields[own] = SQLField(
                    fields[own].name,
                    adapted(node.operands[own], fields[own].type, to: others[other].type))
            }
            return .structure(fields)
        default: return type
        }
    }

    // MARK: Assignment

    /// Converts a value to the type of its column. A literal number, also in a constructor, need only fit exactly.
    static func assign(
        _ value: TypedExpression, to type: SQLType, _ budget: TypingBudget = TypingBudget()
    ) throws(SQLError) -> Expression {
        let (node, place) = (value.expression, value.place)
        try budget.spend(type.size, at: place)
        if value.type == type { return node }
        var operands = node.operands
        func assignOperand(_ index: Int, from own: SQLType, to other: SQLType) throws(SQLError) {
            operands[index] = try assign(
                TypedExpression(expression: operands[index], type: own), to: other, budget)
        }
        switch (node.kind, value.type, type) {
        case (.literal(let number), let own?, .decimal) where own.isNumber:
            guard let exact = try? type.cast(number), exact == number else {
                throw SQLError(
                    "\(number) does not fit \(type); change it, or round it with CAST", at: place)
            }
            return Expression(literal: exact, at: place, isParameter: node.isParameter)
        case (.array, .array(let own)?, .array(let other)), (.map, .map(let own)?, .map(let other)):
            for index in operands.indices where node.kind == .array || !index.isMultiple(of: 2) {
                try assignOperand(index, from: own, to: other)
            }
            return try Expression(node.kind, operands, at: place)
        case (.structure, .structure(let own)?, .structure(let fields)):
            let names = fields.map(\.name)
            for (index, found) in fields.indexes(of: own).enumerated() {
                guard let found else {
                    let name = own[index].name
                    throw SQLError(
                        "\(type) has no member \(name)\(name.hint(among: names))",
                        at: operands[index].place)
                }
                try assignOperand(index, from: own[index].type, to: fields[found].type)
            }
            let members = own.indexes(of: fields).map {
                $0.map { operands[$0] } ?? Expression(literal: .null, at: place)
            }
            return try Expression(
                .structure(names.map { Name($0, isQuoted: true) }), members, at: place)
        default: return try value.widened(to: type, as: "the value")
        }
    }
}

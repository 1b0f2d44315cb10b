/// Finds the types of calls with OVER, and of GROUPING.
extension Binder {
    /// nil for another node.
    ///
    /// - Parameter check: types an operand, which may have aggregates.
    func analyticCall(_ node: Expression, check: (Expression) throws(SQLError) -> TypedExpression)
        throws(SQLError) -> TypedExpression?
    {
        guard node.windowCall != nil || node.kind == .call("GROUPING") else { return nil }
        let typed = try node.operands.map(check)
        var operands = typed.map(\.expression)
        guard let call = node.windowCall else {
            return try TypedExpression(node.kind, operands, .int, at: node.place)
        }
        let arguments = Array(typed.prefix(call.argumentCount))
        try Self.requireMeasurable(call, typed)
        let plain = try Expression(call.callKind, call.parts(of: node).arguments, at: node.place)
        switch try call.work(for: plain, rules) {
        case .function(let function):
            let type = try Self.type(of: function, arguments, converting: &operands)
            return try TypedExpression(node.kind, operands, type, at: node.place)
        case .aggregate(let aggregate):
            let argument = arguments.isEmpty ? .boolean : arguments[0].type
            guard let type = aggregate.resultType(for: argument) else {
                throw SQLError(
                    "\(plain.statistic?.title ?? aggregate.aggregate.rawValue) does not take the type "
                        + "\(argument?.description ?? "NULL"); use CAST", at: node.place)
            }
            if let excess = type.excess { throw SQLError(excess, at: node.place) }
            if plain.statistic?.hasFilter == true, let filter = arguments.last {
                _ = try filter.widened(to: .boolean, as: "a condition")
            }
            let result = try TypedExpression(node.kind, operands, type, at: node.place)
            let isSum = aggregate.aggregate == .sum || plain.statistic?.measure == .sum
            guard isSum, type != .interval else { return result }
            var sum = try TypedExpression(.cast(type), [result.expression], type, at: node.place)
            sum.isNumeric = rules.isStrict && argument == .bigint
            return sum
        }
    }

    private static func type(
        of function: WindowFunction, _ arguments: [TypedExpression],
        converting operands: inout [Expression]
    ) throws(SQLError) -> SQLType? {
        if let index = function == .tile ? 0 : arguments.count > 1 ? 1 : nil {
            operands[index] = try arguments[index].widened(
                to: .bigint, as: "argument \(index + 1) of \(function.rawValue)")
        }
        switch function {
        case .rowNumber, .rank, .denseRank, .tile: return .bigint
        case .percentRank, .cumulativeShare: return .double
        case .firstValue, .lastValue, .nthValue: return arguments[0].type
        case .lag, .lead:
            guard arguments.count == 3 else { return arguments[0].type }
            let types = [arguments[0].type, arguments[2].type].compactMap(\.self)
            if types.isEmpty { return nil }
            guard let type = SQLType.common(types) else {
                throw SQLError(
                    "the value and the default of \(function.rawValue) need one type, and are "
                        + "\(arguments[0].typeName) and \(arguments[2].typeName); use CAST",
                    at: arguments[2].place)
            }
            for index in [0, 2] { operands[index] = try arguments[index].converted(to: type) }
            return type
        }
    }

    /// Throws unless the offsets of a RANGE frame can be added to its key. The planner checks their values.
    private static func requireMeasurable(_ call: WindowCall, _ operands: [TypedExpression])
        throws(SQLError)
    {
        guard call.shape.frame?.unit == .range, call.shape.directions.count == 1 else { return }
        let index = call.argumentCount + call.shape.partitionCount
        guard let key = operands[index].type else { return }
        for offset in operands[(index + 1)...] {
            guard let type = offset.type, type != .string else { continue }
            let fits =
                type.isNumber
                ? key.isNumber : Expression.Arithmetic.add.typeForTimes(key, type) != nil
            guard !fits else { continue }
            throw SQLError(
                "a RANGE frame cannot measure a key of type \(key) with \(type)", at: offset.place)
        }
    }
}

/// Plans the calls with OVER.
extension Planner {
    typealias NodeLookUp = (Expression) throws(SQLError) -> Evaluate?

    /// Each may sort all rows.
    private static let mostWindowCalls = 100

    /// Reads the result of a call with OVER; nil for another node.
    ///
    /// - Parameter lookUp: knows the columns of the rows that the windows get, and no alias.
    func windowResult(of node: Expression, lookUp: @escaping NodeLookUp) throws(SQLError)
        -> Evaluate?
    {
        guard let call = node.windowCall else { return nil }
        let known = plan.windows.calls.firstIndex {
            columns.areSame($0.written, node, ignoringCase: false)
        }
        if known == nil {
            guard plan.windows.calls.count < Self.mostWindowCalls else {
                throw SQLError(
                    "a query may have at most \(Self.mostWindowCalls) calls with OVER",
                    at: node.place)
            }
            let planned = try planned(call, node, lookUp)
            plan.windows.calls.append(planned)
        }
        let index = known ?? plan.windows.calls.count - 1
        return { $0[$0.count - 1 - index] }
    }

    private func planned(_ call: WindowCall, _ node: Expression, _ lookUp: @escaping NodeLookUp)
        throws(SQLError) -> WindowPlan.PlannedCall
    {
        var (arguments, window) = call.parts(of: node)
        let plain = try Expression(call.callKind, arguments, at: node.place)
        let work = try call.work(for: plain, surroundings.rules)
        if case .aggregate(let aggregate) = work {
            arguments = [
                try aggregate.statistic?.argument(of: plain) ?? arguments.first
                    ?? Expression(literal: true, at: node.place)
            ]
        }
        let frame = window.shape.frame ?? WindowFrame()
        if frame.unit == .groups, window.shape.directions.isEmpty {
            throw SQLError("a GROUPS frame needs ORDER BY", at: node.place)
        }
        let offsets = try window.offsets.map { written throws(SQLError) in
            try offset(written, in: frame.unit)
        }
        var measure: WindowPlan.FrameMeasure?
        if frame.unit == .range, let first = offsets.first {
            guard window.shape.directions.count == 1,
                offsets.allSatisfy({ $0.family == first.family })
            else {
                throw SQLError(
                    "a RANGE frame with offsets needs exactly one key in ORDER BY, and offsets of one type",
                    at: node.place)
            }
            measure = first.double == nil ? .interval : .number
        }
        window.offsets = []
        let inputs = try arguments.map { argument throws(SQLError) in
            addInput(try clause(argument, lookUp: lookUp))
        }
        return WindowPlan.PlannedCall(
            written: node, work: work, arguments: inputs,
            order: try order(of: window, measure, lookUp), frame: frame,
            startOffset: frame.start.hasOffset ? offsets[0] : .null,
            endOffset: frame.end.hasOffset ? offsets[offsets.count - 1] : .null)
    }

    private func addInput(_ clause: Clause) -> Int {
        plan.windows.inputs.append(clause)
        return plan.windows.inputs.count - 1
    }

    private func order(
        of window: WrittenWindow, _ measure: WindowPlan.FrameMeasure?,
        _ lookUp: @escaping NodeLookUp
    ) throws(SQLError) -> Int {
        let known = plan.windows.orders.firstIndex { other in
            other.measure == measure && other.written.shape.directions == window.shape.directions
                && other.written.keys.elementsEqual(window.keys) {
                    columns.areSame($0, $1, ignoringCase: false)
                }
        }
        if let known { return known }
        var keys = try window.keys.map { key throws(SQLError) in try clause(key, lookUp: lookUp) }
        if let measure, let key = keys.popLast() {
            keys.append(
                Clause(
                    evaluate: { row throws(Failure) in try measure.position(of: key.evaluate(row))
                    },
                    place: key.place, work: key.work))
        }
        let inputs = keys.map(addInput)
        plan.windows.orders.append(
            WindowPlan.WindowOrder(
                written: window, measure: measure,
                partition: Array(inputs.prefix(window.shape.partitionCount)),
                keys: Array(inputs.dropFirst(window.shape.partitionCount))))
        return plan.windows.orders.count - 1
    }

    private func offset(_ written: Expression, in unit: WindowFrame.FrameUnit) throws(SQLError)
        -> SQLValue
    {
        let constant = try clause(written, work: WorkBudget()) { node throws(SQLError) in
            guard node.columnName != nil || node.isSubquery else { return nil }
            throw SQLError("the offset of a frame must be a constant", at: node.place)
        }
        var value: SQLValue
        do throws(Failure) {
            value = try constant.evaluate([])
            if let text = value.string {
                let number = SQLDecimal(text)
                value =
                    if let number { .decimal(number) } else { try Coercion.interval.apply(value) }
            }
        } catch {
            throw SQLError(error.reason, at: written.place)
        }
        if unit == .range {
            if let size = value.double ?? Interval(value).map({ Double($0.length) }), size >= 0 {
                return value
            }
        } else if let count = value.integer, count >= 0 {
            return .integer(count)
        }
        let wanted = unit == .range ? "a number or an interval" : "a whole number"
        throw SQLError(
            "the offset of a \(unit.rawValue) frame must be \(wanted) that is not negative",
            at: written.place)
    }
}

extension WindowCall {
    /// - Parameter plain: the call without its window.
    func work(for plain: Expression, _ rules: Rules) throws(SQLError) -> WindowPlan.WindowWork {
        if let function {
            try Compiler.require(function.arity, function.rawValue, plain)
            return .function(function)
        }
        guard let aggregate = Aggregate(of: plain) else {
            try Compiler.requireKnown(plain)
            throw SQLError(
                "OVER must follow an aggregate or a window function such as RANK()", at: plain.place
            )
        }
        var call = try AggregateCall(aggregate, plain, rules)
        call.showsEmptySum = true
        return .aggregate(call)
    }
}

extension WindowPlan.FrameMeasure {
    /// The key as a value to which an offset can be added. A time of day must not wrap around at midnight.
    fileprivate func position(of key: SQLValue) throws(Failure) -> SQLValue {
        if key.isNull { return key }
        guard self == .interval else {
            guard key.double != nil else { throw .expected("a number", key) }
            return key
        }
        if case .time(let time) = key { return try Interval(milliseconds: time).value }
        return Interval(key) == nil ? .timestamp(try key.instant()) : key
    }
}

internal import ApusPrimitives

/// Calls. Each function here begins after the opening parenthesis.
extension Parser {
    /// The aggregates of all queries that leave nulls out, so that FILTER can make their argument null.
    private static let filtered: Set = [
        "COUNT", "COUNT_DISTINCT", "SUM", "AVG", "MIN", "MAX", "TOPK", "HISTOGRAM",
        "LATEST_BY_OFFSET", "EARLIEST_BY_OFFSET",
    ]

    /// What has been read of a call.
    private struct Call {
        var name: String
        let place: TextPlace
        var isDistinct = false
        var arguments: [Expression] = []
        var orderings: [Select.Ordering] = []
        var withinGroup: Select.Ordering?
        var filter: Expression?
    }

    /// `COUNT(*)` has no operand.
    mutating func call(_ function: Token) throws(SQLError) -> Expression {
        var call = Call(
            name: function.keyword.isEmpty ? function.text : function.keyword, place: function.place
        )
        call.isDistinct = take("DISTINCT")
        if !(call.name == "COUNT" && !call.isDistinct && take("*")), next.keyword != ")" {
            repeat { call.arguments.append(try expression()) } while take(",")
        }
        try rest(of: &call)
        return try windowed(Self.expression(of: call))
    }

    private mutating func rest(of call: inout Call) throws(SQLError) {
        if call.name == "SUBSTRING", call.arguments.count == 1 { try bounds(of: &call) }
        if take("ORDER", "BY") {
            call.orderings = try list { parser throws(SQLError) in
                try parser.ordering(nullsAreLargest: true)
            }
        }
        try expect(")")
        if take("WITHIN", "GROUP") {
            for keyword in ["(", "ORDER", "BY"] { try expect(keyword) }
            call.withinGroup = try ordering()
            try expect(")")
        }
        if take("FILTER", "(") {
            try expect("WHERE")
            call.filter = try expression()
            try expect(")")
        }
    }

    /// `FROM position FOR length`, or `FROM 'pattern'`.
    private mutating func bounds(of call: inout Call) throws(SQLError) {
        guard next.keyword == "FROM" || next.keyword == "FOR" else { return }
        let start = take("FROM") ? try expression() : Expression(literal: 1, at: call.place)
        call.arguments.append(start)
        if take("FOR") { call.arguments.append(try expression()) }
        call.name = start.literal?.string == nil ? "SUBSTR" : "SUBSTRING … FROM"
    }

    private static func expression(of call: Call) throws(SQLError) -> Expression {
        var name = call.name
        let place = call.place
        let measure =
            Statistic.Measure(rawValue: name)
            ?? Statistic.Measure.synonyms.first { $0.key == name }?.value
        if let measure, call.isDistinct || measure != .sum && measure != .average {
            return try statistic(measure, call)
        }
        guard call.orderings.isEmpty, call.withinGroup == nil else {
            throw .unsupported(
                "ORDER BY in \(name)", at: place, "ARRAY_AGG, STRING_AGG and percentiles take it")
        }
        if call.isDistinct, name != "MIN", name != "MAX" {
            guard name == "COUNT" else { throw .unsupported("\(name)(DISTINCT …)", at: place) }
            name = "COUNT_DISTINCT"
        }
        var arguments = call.arguments
        if let filter = call.filter {
            guard filtered.contains(name), arguments.dropFirst().last?.literal != false else {
                throw .unsupported(
                    "FILTER on \(name)", at: place,
                    "it goes with ARRAY_AGG, and with aggregates that leave nulls out")
            }
            if arguments.isEmpty, name == "COUNT" {
                arguments = [Expression(literal: true, at: place)]
            }
            if let value = arguments.first { arguments[0] = try value.onlyIf(filter) }
        }
        return try Expression(.call(name), arguments, at: place)
    }

    private static func statistic(_ measure: Statistic.Measure, _ call: Call) throws(SQLError)
        -> Expression
    {
        let needsGroup = measure.isPercentile || measure == .mode
        guard needsGroup == (call.withinGroup != nil), !needsGroup || call.orderings.isEmpty else {
            throw SQLError(
                "\(call.name) is written \(needsGroup ? "with" : "without") WITHIN GROUP (ORDER BY …)",
                at: call.place)
        }
        let sorted = call.withinGroup.map { [$0] } ?? []
        let arguments = sorted.map(\.expression) + call.arguments
        guard arguments.count == measure.argumentCount else {
            let wanted = (measure.argumentCount - sorted.count).counted("argument")
            throw SQLError(
                "\(call.name) takes \(wanted), and has \(call.arguments.count)", at: call.place)
        }
        // The order changes no other result.
        let keys = [.array, .string, .object].contains(measure) ? call.orderings : []
        let statistic = Statistic(
            measure: measure, isDistinct: call.isDistinct,
            directions: (sorted + keys).map {
                Statistic.Direction(
                    isDescending: $0.isDescending, putsNullsFirst: $0.putsNullsFirst)
            }, hasFilter: call.filter != nil)
        return try Expression(
            .statistic(statistic),
            arguments + keys.map(\.expression) + (call.filter.map { [$0] } ?? []), at: call.place)
    }

    /// `EXTRACT(field FROM time)`.
    mutating func extraction(at place: TextPlace) throws(SQLError) -> Expression {
        guard next.kind == .word || next.kind == .string else {
            throw expected("a field such as HOUR")
        }
        let name = advance()
        let field: TimeField
        do throws(Failure) { field = try TimeField(named: name.text) } catch {
            throw SQLError(error.reason, at: name.place)
        }
        try expect("FROM")
        let operands = [Expression(literal: .string(field.rawValue), at: place), try expression()]
        try expect(")")
        return try Expression(
            .call(field.hasFraction ? "EXTRACT of seconds" : "EXTRACT"), operands, at: place)
    }

    /// `POSITION(part IN text)`.
    mutating func position(at place: TextPlace) throws(SQLError) -> Expression {
        let part = try expression(above: .comparison)
        try expect("IN")
        let text = try expression()
        try expect(")")
        return try Expression(.call("STRPOS"), [text, part], at: place)
    }

    /// `CAST(value AS type)`.
    mutating func cast(at place: TextPlace) throws(SQLError) -> Expression {
        let value = try expression()
        try expect("AS")
        let target = try coercion()
        try expect(")")
        guard let target else { return try value.asJSON() }
        if case .type(let type) = target { return try Expression(.cast(type), [value], at: place) }
        return try Expression(.coercion(target), [value], at: place)
    }
}

extension Expression {
    /// The same where the condition holds, and otherwise null.
    func onlyIf(_ condition: Expression) throws(SQLError) -> Expression {
        try Expression(
            .choice(hasSubject: false), [condition, self, Expression(literal: .null, at: place)],
            at: place)
    }
}

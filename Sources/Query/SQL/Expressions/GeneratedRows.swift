internal import ApusJSONText
internal import ApusPrimitives

/// The rows of a `RowFunction` for one list of arguments. A series is computed only as far as it is read.
struct GeneratedRows: Sequence, IteratorProtocol {
    private var parts: [(width: Int, rows: AnyIterator<[SQLValue]>)] = []
    private var hasOrdinality = false
    private var count: Int64 = 0

    /// It has no rows.
    init() {}

    init(_ function: RowFunction, _ arguments: [SQLValue]) throws(Failure) {
        hasOrdinality = function.hasOrdinality
        for call in function.calls {
            parts.append((call.width, try Self.rows(of: call, Array(arguments[call.arguments]))))
        }
    }

    mutating func next() -> [SQLValue]? {
        var values: [SQLValue] = []
        var hasRow = false
        for part in parts {
            let row = part.rows.next()
            hasRow = hasRow || row != nil
            values += row ?? Array(repeating: .null, count: part.width)
        }
        guard hasRow else { return nil }
        count += 1
        return hasOrdinality ? values + [.integer(count)] : values
    }

    private static func rows(of call: RowFunction.Call, _ values: [SQLValue]) throws(Failure)
        -> AnyIterator<[SQLValue]>
    {
        func shown(_ value: SQLValue, asText: Bool) throws(Failure) -> SQLValue {
            if asText { return try Coercion.type(.string).apply(value) }
            return call.givesJSON && !value.isNull ? try .text(value.json) : value
        }
        var rows: [[SQLValue]] = []
        switch call.kind {
        case .values(let width):
            rows = stride(from: 0, to: values.count, by: width).map {
                Array(values[$0..<$0 + width])
            }
        case _ where values.contains(where: \.isNull): break
        case .series: return try series(values)
        case .unnest:
            return AnyIterator(
                leaves(of: try values[0].elements()).lazy.map { [$0] }.makeIterator())
        case .elements(let asText):
            for element in try json(values[0]).elements() {
                rows.append([try shown(element, asText: asText)])
            }
        case .keys(let areSorted):
            rows = try members(of: values[0], areSorted: areSorted).map { [.string($0.name)] }
        case .entries(let areSorted, let asText):
            for member in try members(of: values[0], areSorted: areSorted) {
                rows.append([.string(member.name), try shown(member.value, asText: asText)])
            }
        }
        return AnyIterator(rows.makeIterator())
    }

    /// UNNEST takes an array of arrays for one array of several dimensions.
    private static func leaves(of elements: [SQLValue]) -> [SQLValue] {
        elements.flatMap { element -> [SQLValue] in
            if case .array(let inner) = element { leaves(of: inner) } else { [element] }
        }
    }

    /// A string is read as JSON.
    private static func json(_ value: SQLValue) -> SQLValue {
        value.string.flatMap {
            (try? JSONValue(parsing: $0, limits: JSONLimits())).map { SQLValue($0) }
        } ?? value
    }

    private static func members(of value: SQLValue, areSorted: Bool) throws(Failure) -> [SQLMember]
    {
        guard case .object(let members) = json(value), Interval(value) == nil else {
            throw .expected("a JSON object", value)
        }
        guard areSorted else { return members }
        return members.sorted {
            ($0.name.utf8.count, $0.name.exact) < ($1.name.utf8.count, $1.name.exact)
        }
    }

    /// Each value is the one before it plus the step, so a month after 31 January leads to 28 March.
    private static func series(_ values: [SQLValue]) throws(Failure) -> AnyIterator<[SQLValue]> {
        var first = values[0]
        var last = values[1]
        var step = values.count > 2 ? values[2] : 1
        var direction = step.order(0)
        if step.double == nil {
            step = try Coercion.interval.apply(step)
            direction = Int(Interval(step)?.length.signum() ?? 0)
            first = try SQLType.timestamp.cast(first)
            last = try SQLType.timestamp.cast(last)
        } else if let other = [first, last].first(where: { $0.double?.isFinite != true }) {
            throw .expected("a number, or a time with an interval as the step,", other)
        } else if let whole = first.exact, values.contains(where: { $0.typeName != "BIGINT" }) {
            first = .decimal(whole)
        }
        guard direction != 0 else {
            throw Failure("the step of GENERATE_SERIES must not be zero", endsQuery: true)
        }
        var upcoming: SQLValue? = first
        return AnyIterator { [last, step, direction] in
            guard let value = upcoming, value.order(last).signum() != direction.signum() else {
                return nil
            }
            // A sum that overflows is beyond the last value.
            upcoming = try? Expression.Arithmetic.add.apply(value, step)
            if upcoming?.order(value).signum() != direction.signum() { upcoming = nil }
            return [value]
        }
    }
}

internal import ApusPrimitives

/// A statistic with its constant argument. These aggregates drop no value, so the query's memory bounds them.
struct StatisticCall {
    let statistic: Statistic
    let rules: Rules
    /// Of a percentile.
    private(set) var fraction = 0.5

    private var measure: Statistic.Measure { statistic.measure }
    /// Whether each value comes in an array, together with its separator and its keys.
    fileprivate var isPacked: Bool {
        measure == .array || measure.argumentCount == 2 && !measure.isPercentile
    }

    init(_ statistic: Statistic, _ node: Expression, _ rules: Rules) throws(SQLError) {
        self.statistic = statistic
        self.rules = rules
        guard measure.isPercentile else { return }
        guard let number = node.operands[1].literal?.double, (0...1).contains(number) else {
            throw SQLError(
                "\(statistic.title) takes a number from 0 to 1", at: node.operands[1].place)
        }
        fraction = number
    }

    /// What the accumulator gets of each row. It is null for a row that FILTER leaves out.
    func argument(of node: Expression) throws(SQLError) -> Expression {
        let parts = Array(node.operands.dropLast(statistic.hasFilter ? 1 : 0))
        let value = isPacked ? try Expression(.array, parts, at: node.place) : parts[0]
        return statistic.hasFilter ? try value.onlyIf(node.operands[parts.count]) : value
    }

    /// nil if it does not take such values.
    func resultType(for type: SQLType) -> SQLType? {
        switch measure {
        case .median, .continuousPercentile, .average:
            type.isNumber ? .double : type == .interval ? type : nil
        case .discretePercentile, .mode: type.isOrdered || type == .boolean ? type : nil
        case .sampleDeviation, .deviation, .sampleVariance, .variance: type.isNumber ? .double : nil
        case .array: .array(type)
        case .string: .string
        case .object: .map(type)
        case .correlation, .covariance, .sampleCovariance, .slope, .intercept:
            type.isNumber ? .double : nil
        case .every, .some: type == .boolean ? type : nil
        case .sum: type.typeOfSum
        }
    }

    /// Entries with equal keys keep their order. DISTINCT sorts by the value if there is no key.
    fileprivate func sorted(packed entries: [SQLValue]) -> [[SQLValue]] {
        let rows = entries.map { (try? $0.elements()) ?? [] }
        guard !statistic.directions.isEmpty else {
            return statistic.isDistinct ? rows.sorted { rules.order($0[0], $1[0]) < 0 } : rows
        }
        return rows.sorted { left, right in
            for (direction, index) in zip(statistic.directions, measure.argumentCount...) {
                let order = direction.order(left[index], right[index], by: rules)
                if order != 0 { return order < 0 }
            }
            return false
        }
    }
}

extension Accumulator {
    /// As `add`, for a value that is not null.
    mutating func add(_ new: SQLValue, to call: StatisticCall) throws(Failure) -> Int {
        let item = call.isPacked ? try new.elements()[0] : new
        if item.isNull, call.statistic.measure == .string { return 0 }
        if item.isNull, call.statistic.measure == .object { throw .expected("a key", item) }
        if call.statistic.measure.isOfTwoNumbers, try new.elements().contains(.null) { return 0 }
        var growth = entries == nil ? 200 : 0
        let state = entries ?? Entries()
        var identity = call.statistic.measure.isOfTwoNumbers ? new : item
        if call.statistic.isDistinct {
            identity = try state.key(of: identity, call.rules)
            if state.counts[identity] != nil { return 0 }
        }
        switch call.statistic.measure {
        case .sum, .average: value = try sum(with: new)
        case .every, .some:
            let flag = try new.isTrue()
            if value.isNull || flag == (call.statistic.measure == .some) { value = new }
        case .sampleDeviation, .deviation, .sampleVariance, .variance:
            // Welford's method loses no digits if the numbers are large and close together.
            let number = try new.number()
            let distance = number - state.mean
            state.mean += distance / Double(count + 1)
            state.squares += distance * (number - state.mean)
        case .correlation, .covariance, .sampleCovariance, .slope, .intercept:
            try state.moments.add(y: item.number(), x: new.elements()[1].number())
        case .median, .continuousPercentile, .discretePercentile, .mode, .array, .string, .object:
            try Self.requireLike(state.values.first, new, call)
            state.values.append(new)
            // An array is partly empty, and is copied to be sorted.
            growth += new.weight + 2 * MemoryLayout<SQLValue>.stride
        }
        if call.statistic.isDistinct {
            state.counts[identity] = 1
            growth += identity.weight + 96
        }
        entries = state
        count += 1
        return growth
    }

    private static func requireLike(_ first: SQLValue?, _ new: SQLValue, _ call: StatisticCall)
        throws(Failure)
    {
        if call.isPacked { return }
        let interpolates = [.median, .continuousPercentile].contains(call.statistic.measure)
        if interpolates, Interval(new) == nil { _ = try new.number() }
        guard let first, first.family != new.family else { return }
        throw Failure("\(new.sample) cannot be sorted with \(first.sample); use CAST")
    }

    /// Each is null if there was no value.
    func result(of call: StatisticCall) -> SQLValue {
        guard let entries else { return .null }
        switch call.statistic.measure {
        case .sum, .every, .some: return value
        case .average: return average
        case .variance: return .double(entries.squares / Double(count))
        case .deviation: return .double((entries.squares / Double(count)).squareRoot())
        case .sampleVariance:
            return count < 2 ? .null : .double(entries.squares / Double(count - 1))
        case .sampleDeviation:
            return count < 2 ? .null : .double((entries.squares / Double(count - 1)).squareRoot())
        case .array: return .array(call.sorted(packed: entries.values).map { $0[0] })
        case .object: return SQLValue(objectOfPairs: call.sorted(packed: entries.values))
        case .correlation, .covariance, .sampleCovariance, .slope, .intercept:
            return entries.moments.result(of: call.statistic.measure)
        case .string:
            var text = ""
            for (index, parts) in call.sorted(packed: entries.values).enumerated() {
                if index > 0, !parts[1].isNull { text += parts[1].plainText }
                text += parts[0].plainText
            }
            return .string(text)
        case .median, .continuousPercentile, .discretePercentile, .mode:
            let isDescending = call.statistic.directions.first?.isDescending ?? false
            let sorted = entries.values.sorted {
                call.rules.order($0, $1) * (isDescending ? -1 : 1) < 0
            }
            return Self.pick(from: sorted, call)
        }
    }

    /// - Parameter sorted: is not empty.
    private static func pick(from sorted: [SQLValue], _ call: StatisticCall) -> SQLValue {
        if call.statistic.measure == .mode { return mostFrequent(in: sorted) }
        if call.statistic.measure == .discretePercentile {
            return sorted[max(Int((call.fraction * Double(sorted.count)).rounded(.up)), 1) - 1]
        }
        let place = call.fraction * Double(sorted.count - 1)
        let share = place - place.rounded(.down)
        let (low, high) = (sorted[Int(place)], sorted[Int(place.rounded(.up))])
        if let low = low.double, let high = high.double {
            return .double(low == high ? low : low + (high - low) * share)
        }
        let step = try? Expression.Arithmetic.multiply.apply(
            Expression.Arithmetic.subtract.apply(high, low), .double(share))
        return (try? Expression.Arithmetic.add.apply(low, step ?? .null)) ?? .null
    }

    /// Of values that are equally frequent, it returns the first.
    private static func mostFrequent(in sorted: [SQLValue]) -> SQLValue {
        var longest = 0..<1
        var start = 0
        for index in sorted.indices {
            if sorted[index] != sorted[start] { start = index }
            if index - start >= longest.count { longest = start..<index + 1 }
        }
        return sorted[longest.lowerBound]
    }
}

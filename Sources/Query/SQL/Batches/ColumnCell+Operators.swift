internal import ApusPatterns
internal import ApusPrimitives
internal import CApusJSONMembers

/// The operators on the commonest types. Each gives what the row evaluator gives, or else `undecided`. They leave it
/// each row that could fail. Their logic is that of standard SQL, as in `Compiler+Logic.swift`.
extension ColumnCell {
    /// Text that takes more steps than this is left to the row evaluator, which has a budget for them.
    private static var mostSteps: Int { 1 << 18 }

    /// A number as a double. nil for other kinds, and for an integer that a double may not hold.
    @inline(__always) private var exactDouble: Double? {
        if isInteger { return integer.magnitude < 1 << 53 ? Double(integer) : nil }
        return isDouble || kind == .decimal ? double : nil
    }

    /// As `Rules.compare`; nil if it is undecided.
    @inline(__always) private func order(_ other: ColumnCell, _ rules: Rules) -> Int? {
        if isInteger && other.isInteger || kind == .boolean && other.kind == kind {
            return integer == other.integer ? 0 : integer < other.integer ? -1 : 1
        }
        if isText, other.isText { return order(text: other, rules) }
        if isInstant || other.isInstant { return order(time: other) }
        guard let left = exactDouble, let right = other.exactDouble else { return nil }
        return left == right ? 0 : left < right ? -1 : 1
    }

    @inline(__always) private func order(text other: ColumnCell, _ rules: Rules) -> Int? {
        guard Int(count) + Int(other.count) <= Self.mostSteps else { return nil }
        // Both are only read, within their lengths.
        let left = unsafe memory
        let right = unsafe other.memory
        if rules.isUntyped, unsafe Instant.mayBe(left) || Instant.mayBe(right),
            asInstant != nil || other.asInstant != nil
        {
            return order(time: other)
        }
        for index in 0..<Int(min(count, other.count)) where unsafe left[index] != right[index] {
            return unsafe Int(left[index]) &- Int(right[index])
        }
        return Int(count) &- Int(other.count)
    }

    private func order(time other: ColumnCell) -> Int? {
        guard let left = asInstant, let right = other.asInstant else { return nil }
        return left.order(right)
    }

    /// nil unless it is a date, a timestamp, or the text of one.
    @inline(__always) private var asInstant: Instant? {
        // The text is only read.
        isInstant ? instant : isText ? unsafe Instant(text: memory) : nil
    }

    @inline(__always) func compared(
        _ comparison: Expression.Comparison, with other: ColumnCell, _ rules: Rules
    ) -> ColumnCell {
        guard let order = order(other, rules) else {
            return (isNull || other.isNull) && isSmall && other.isSmall ? .null : .undecided
        }
        return ColumnCell(flag: comparison.holds(for: order))
    }

    /// Whether it is decided, and cheap for the row evaluator to read.
    @inline(__always) private var isSmall: Bool {
        !isUndecided && kind != .built && kind != .nested && (!isText || count <= Self.mostSteps)
    }

    @inline(__always) func isIn(_ list: [ColumnCell], _ rules: Rules) -> ColumnCell {
        var result = ColumnCell(flag: false)
        for other in list {
            let equal = compared(.equal, with: other, rules)
            if equal.truth != false { return equal }
            if equal.isNull { result = .null }
        }
        return result
    }

    @inline(__always) func like(_ pattern: LikePattern, length: Int) -> ColumnCell {
        if isNull { return .null }
        guard isText, Int(count) * (length + 1) <= Self.mostSteps else { return .undecided }
        // The text is only read.
        return ColumnCell(flag: unsafe pattern.matches(memory))
    }

    /// The other operand does not count if this one is true, even if it would fail.
    @inline(__always) func or(_ other: ColumnCell) -> ColumnCell {
        guard truth == false else { return truth == nil ? .undecided : self }
        guard let second = other.truth else { return .undecided }
        return second || !isNull ? other : .null
    }

    /// The other operand has been computed only if this one is true.
    ///
    /// - Parameter isExact: whether null must be told from false.
    @inline(__always) func and(_ other: ColumnCell, isExact: Bool) -> ColumnCell {
        guard truth == true else { return truth == nil || isExact && isNull ? .undecided : self }
        return other.truth == nil ? .undecided : other
    }

    @inline(__always) var negation: ColumnCell {
        if isNull { return .null }
        return kind == .boolean ? ColumnCell(flag: bits == 0) : .undecided
    }

    @inline(__always) func applying(
        _ sign: Expression.Arithmetic, _ other: ColumnCell, within range: ClosedRange<Int64>,
        _ rules: Rules
    ) -> ColumnCell {
        if isInteger, other.isInteger {
            guard let result = Self.apply(sign, integer, other.integer), range.contains(result)
            else { return .undecided }
            let hasFraction =
                sign == .divide && rules.isUntyped && result &* other.integer != integer
            return hasFraction
                ? ColumnCell(double: Double(integer) / Double(other.integer))
                : ColumnCell(integer: result)
        }
        if isUndecided || other.isUndecided { return .undecided }
        if isNull || other.isNull { return .null }
        // Without a double, the result is a decimal.
        guard isDouble || other.isDouble, let left = exactDouble, let right = other.exactDouble
        else {
            return .undecided
        }
        switch sign {
        case .add: return ColumnCell(double: left + right)
        case .subtract: return ColumnCell(double: left - right)
        case .multiply: return ColumnCell(double: left * right)
        case .divide: return ColumnCell(double: left / right)
        case .remainder: return ColumnCell(double: left.truncatingRemainder(dividingBy: right))
        }
    }

    /// nil if it fails.
    @inline(__always) private static func apply(
        _ sign: Expression.Arithmetic, _ left: Int64, _ right: Int64
    )
        -> Int64?
    {
        let (result, fails): (Int64, Bool) =
            switch sign {
            case .add: left.addingReportingOverflow(right)
            case .subtract: left.subtractingReportingOverflow(right)
            case .multiply: left.multipliedReportingOverflow(by: right)
            case .divide: left.dividedReportingOverflow(by: right)
            case .remainder: left.remainderReportingOverflow(dividingBy: right)
            }
        return fails ? nil : result
    }

    @inline(__always) func applying(_ function: ColumnFunction) -> ColumnCell {
        if isNull { return .null }
        switch function {
        case .timestamp: return asInstant.map { ColumnCell($0) } ?? .undecided
        case .date:
            guard let time = asInstant?.milliseconds else { return .undecided }
            return ColumnCell(days: time.floorDivided(by: millisecondsInDay).quotient)
        case .truncation(let unit):
            guard let time = asInstant?.milliseconds, let start = try? unit.truncate(time) else {
                return .undecided
            }
            return ColumnCell(Instant(milliseconds: start))
        case .search(let table):
            guard isText, count <= 4096 else { return .undecided }
            // The text is only read, during the call.
            let bytes = unsafe memory.assumingMemoryBound(to: UInt8.self)
            return table.hasMatch(in: unsafe bytes.span).map(ColumnCell.init(flag:)) ?? .undecided
        case .double:
            return isInteger ? ColumnCell(double: Double(integer)) : isDouble ? self : .undecided
        case .bigint: return isInteger ? self : .undecided
        case .text:
            return isText && isSmall ? self : .undecided
        case .length:
            guard isText, isSmall else { return .undecided }
            // The text is only read. Each scalar has one byte that continues no other.
            return ColumnCell(integer: Int64(unsafe memory.count { $0 & 0xc0 != 0x80 }))
        }
    }
}

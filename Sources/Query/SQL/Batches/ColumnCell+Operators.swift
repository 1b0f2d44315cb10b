internal import ApusPrimitives
internal import CApusJSONMembers

/// The operators on the commonest types. Each gives what the row evaluator gives, or else `undecided`. They leave it
/// each row that could cause a `Surprise`.
extension ColumnCell {
    /// Text that takes more steps than this is left to the row evaluator, which has a budget for them.
    private static var mostSteps: Int { 1 << 18 }

    /// A number as a double. nil for other kinds, and for an integer that a double may not hold.
    @inline(__always) private var exactDouble: Double? {
        if isInteger { return integer.magnitude < 1 << 53 ? Double(integer) : nil }
        return isDouble || kind == .decimal ? double : nil
    }

    /// Below, at or above 0; nil if it is undecided.
    @inline(__always) private func order(_ other: ColumnCell) -> Int? {
        if isInteger && other.isInteger || kind == .boolean && other.kind == kind {
            return integer == other.integer ? 0 : integer < other.integer ? -1 : 1
        }
        if isText, other.isText { return order(text: other) }
        guard let left = exactDouble, let right = other.exactDouble else { return nil }
        return left == right ? 0 : left < right ? -1 : 1
    }

    @inline(__always) private func order(text other: ColumnCell) -> Int? {
        guard Int(count) + Int(other.count) <= Self.mostSteps else { return nil }
        // Both are only read, within their lengths.
        let left = unsafe memory
        let right = unsafe other.memory
        if unsafe Self.mayDifferAsTimes(left, right) { return nil }
        for index in 0..<Int(min(count, other.count)) where unsafe left[index] != right[index] {
            return unsafe Int(left[index]) &- Int(right[index])
        }
        return Int(count) &- Int(other.count)
    }

    /// Whether `Surprise.inComparing` has to look at two texts: they may be times of one day, or have an offset.
    @inline(__always) private static func mayDifferAsTimes(
        _ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer
    ) -> Bool {
        // Each read is within the lengths that are checked first.
        guard left.count >= 10, right.count >= 10, unsafe left[4] == 0x2d, unsafe right[4] == 0x2d
        else { return false }
        func hasSign(_ time: UnsafeRawBufferPointer) -> Bool {
            (10..<time.count).contains { unsafe time[$0] == 0x2b || time[$0] == 0x2d }
        }
        return unsafe (0..<10).allSatisfy { unsafe left[$0] == right[$0] } || hasSign(left)
            || hasSign(right)
    }

    @inline(__always) func compared(_ comparison: Expression.Comparison, with other: ColumnCell)
        -> ColumnCell
    {
        guard let order = order(other) else {
            let isFalse = (isNull || other.isNull) && isSmall && other.isSmall
            return isFalse ? ColumnCell(flag: false, metNull: true) : .undecided
        }
        let holds =
            switch comparison {
            case .equal: order == 0
            case .unequal: order != 0
            case .less: order < 0
            case .atMost: order <= 0
            case .greater: order > 0
            case .atLeast: order >= 0
            }
        return ColumnCell(flag: holds)
    }

    /// Whether it is decided, and cheap for the row evaluator to read.
    @inline(__always) private var isSmall: Bool {
        !isUndecided && kind != .built && kind != .nested && count <= Self.mostSteps
    }

    @inline(__always) func isIn(_ list: [ColumnCell]) -> ColumnCell {
        var metNull = false
        for other in list {
            let equal = compared(.equal, with: other)
            if equal.truth != false { return equal }
            metNull = metNull || equal.met_null
        }
        return ColumnCell(flag: false, metNull: metNull)
    }

    @inline(__always) func like(_ pattern: LikePattern, length: Int) -> ColumnCell {
        if isNull { return .null }
        guard isText, Int(count) * (length + 1) <= Self.mostSteps else { return .undecided }
        // The text is only read.
        return ColumnCell(flag: unsafe pattern.matches(memory))
    }

    /// AND or OR. The other operand does not count if this one decides, even if it would fail.
    @inline(__always) func decided(by decisive: Bool, or other: ColumnCell) -> ColumnCell {
        guard let first = truth else { return .undecided }
        let metNull = met_null || isNull
        if first == decisive { return ColumnCell(flag: decisive, metNull: metNull) }
        guard let second = other.truth else { return .undecided }
        return ColumnCell(flag: second, metNull: metNull || other.met_null || other.isNull)
    }

    /// The row evaluator warns about NOT of a comparison with null.
    @inline(__always) var negation: ColumnCell {
        if isNull { return .null }
        return kind == .boolean && !met_null ? ColumnCell(flag: bits == 0) : .undecided
    }

    @inline(__always) func applying(
        _ sign: Expression.Arithmetic, _ other: ColumnCell, within range: ClosedRange<Int64>
    )
        -> ColumnCell
    {
        if isInteger, other.isInteger {
            guard let result = Self.apply(sign, integer, other.integer), range.contains(result)
            else {
                return .undecided
            }
            return ColumnCell(integer: result)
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

    /// nil if it fails, or if a division truncates, about which the row evaluator may warn.
    @inline(__always) private static func apply(
        _ sign: Expression.Arithmetic, _ left: Int64, _ right: Int64
    )
        -> Int64?
    {
        let (result, isUndecided): (Int64, Bool) =
            switch sign {
            case .add: left.addingReportingOverflow(right)
            case .subtract: left.subtractingReportingOverflow(right)
            case .multiply: left.multipliedReportingOverflow(by: right)
            case .divide: right > 0 ? (left / right, left % right != 0) : (0, true)
            case .remainder: left.remainderReportingOverflow(dividingBy: right)
            }
        return isUndecided ? nil : result
    }
}

internal import ApusPrimitives

extension SQLValue: Hashable {
    /// Whether a query would put the two in one group.
    public static func == (left: SQLValue, right: SQLValue) -> Bool {
        if case .string(let left) = left, case .string(let right) = right {
            return left.exact == right.exact
        }
        return left.order(right) == 0
    }

    /// Hashes what `==` compares.
    public func hash(into hasher: inout Hasher) {
        switch self {
        case .null: hasher.combine(0 as UInt8)
        case .boolean(let flag): hasher.combine(flag)
        case .integer(let number), .date(let number), .time(let number), .timestamp(let number):
            hasher.combine(number)
        case .double(let number):
            if let integer {
                hasher.combine(integer)
            } else if !number.isNaN {
                hasher.combine(number)
            }
        case .decimal(let number):
            if let integer { return hasher.combine(integer) }
            if self == .double(number.double) { return hasher.combine(number.double) }
            var digits = number.unscaled
            while digits % 10 == 0 { digits /= 10 }
            hasher.combine(digits)
        case .string(let text): hasher.combine(text.exact)
        case .bytes(let bytes): hasher.combine(bytes)
        case .array(let elements): hasher.combine(elements)
        case .object(let members):
            if let interval = Interval(self) { return hasher.combine(interval.length) }
            hasher.combine(Self.flattened(members))
        }
    }

    /// Values of different families cannot be compared, and are sorted in this order.
    var family: Int {
        switch self {
        case .boolean: 0
        case .integer, .double, .decimal: 1
        case .string: 2
        case .bytes: 3
        case .date: 4
        case .time: 5
        case .timestamp: 6
        case .array: 7
        case .object: Instant(self) == nil ? 8 : 6
        case .null: 9
        }
    }

    /// Below, at or above 0. It orders all values: NaN is the largest number, and null comes last.
    func order(_ other: SQLValue) -> Int {
        switch (self, other) {
        case (.integer(let left), .integer(let right)), (.date(let left), .date(let right)),
            (.time(let left), .time(let right)), (.timestamp(let left), .timestamp(let right)):
            return Self.order(left, right)
        case (.string(let left), .string(let right)): return Self.order(left.exact, right.exact)
        case (.boolean(let left), .boolean(let right)): return (left ? 1 : 0) - (right ? 1 : 0)
        case (.bytes(let left), .bytes(let right)):
            return left == right ? 0 : left.lexicographicallyPrecedes(right) ? -1 : 1
        case (.array(let left), .array(let right)): return Self.order(lists: left, right)
        case (.object(let left), .object(let right)):
            if let first = Interval(self), let second = Interval(other) {
                let order = Self.order(first.length, second.length)
                return order == 0 ? Self.order(first.nanoseconds, second.nanoseconds) : order
            }
            if family == 6 || other.family == 6 { fallthrough }
            return Self.order(lists: Self.flattened(left), Self.flattened(right))
        default:
            if let left = Instant(self), let right = Instant(other) { return left.order(right) }
            return family == 1 && other.family == 1 ? order(number: other) : family - other.family
        }
    }

    private func order(number other: SQLValue) -> Int {
        if let left = exact, let right = other.exact { return left.compared(with: right) }
        let (left, right) = (double ?? 0, other.double ?? 0)
        if left.isNaN || right.isNaN { return (left.isNaN ? 1 : 0) - (right.isNaN ? 1 : 0) }
        if left != right || exact == nil && other.exact == nil { return Self.order(left, right) }
        // Many exact numbers have the same nearest double. It equals only the one that it is written as.
        guard
            let written = Int64(exactly: left).map(SQLDecimal.init) ?? SQLDecimal(left.description)
        else {
            return (exact == nil) == (left > 0) ? 1 : -1
        }
        return (exact ?? written).compared(with: other.exact ?? written)
    }

    private static func order<Value: Comparable>(_ left: Value, _ right: Value) -> Int {
        left == right ? 0 : left < right ? -1 : 1
    }

    private static func order(lists left: [SQLValue], _ right: [SQLValue]) -> Int {
        for (first, second) in zip(left, right) {
            if case let order = first.order(second), order != 0 { return order }
        }
        return left.count - right.count
    }

    /// Each name followed by its value, in the order of the names.
    private static func flattened(_ members: [SQLMember]) -> [SQLValue] {
        members.sorted { $0.name.exact < $1.name.exact }.flatMap { [.string($0.name), $0.value] }
    }
}

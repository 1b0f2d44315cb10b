internal import ApusPrimitives
internal import ApusTime

/// The values of one row, by the slots that `Columns` has given out.
typealias Row = [SQLValue]
typealias Evaluate = (Row) throws(Failure) -> SQLValue

extension Expression.Arithmetic {
    /// Integers stay integers, and a double makes a double. Anything else is exact.
    func apply(_ left: SQLValue, _ right: SQLValue) throws(Failure) -> SQLValue {
        switch (left, right) {
        case (.integer(let left), .integer(let right)): return .integer(try apply(left, right))
        case (.null, _), (_, .null): return .null
        case (.string(let left), .string(let right)) where self == .add:
            return try .text(left + right)
        default: break
        }
        if let left = left.exact, let right = right.exact {
            return .decimal(try apply(left, right))
        }
        guard let left = left.double, let right = right.double else {
            if let time = try apply(toTimes: left, right) { return time }
            throw .expected("a number", left.double == nil ? left : right)
        }
        switch self {
        case .add: return .double(left + right)
        case .subtract: return .double(left - right)
        case .multiply: return .double(left * right)
        case .divide: return .double(left / right)
        case .remainder: return .double(left.truncatingRemainder(dividingBy: right))
        }
    }

    /// For declared columns. As in ksqlDB, a null string is added as `null`.
    func apply(_ left: SQLValue, _ right: SQLValue, as type: SQLType) throws(Failure) -> SQLValue {
        if case .string = type { return try .text(left.description + right.description) }
        if self == .divide, case .decimal(_, let scale) = type, let left = left.exact,
            let right = right.exact
        {
            try requireDivisor(isZero: right.isZero)
            guard let quotient = left.divided(by: right, places: scale) else { throw .overflow }
            return try type.fit(.decimal(quotient))
        }
        return try type.fit(apply(left, right))
    }

    private func apply(_ left: Int64, _ right: Int64) throws(Failure) -> Int64 {
        try requireDivisor(isZero: right == 0)
        let (result, overflow) =
            switch self {
            case .add: left.addingReportingOverflow(right)
            case .subtract: left.subtractingReportingOverflow(right)
            case .multiply: left.multipliedReportingOverflow(by: right)
            case .divide: left.dividedReportingOverflow(by: right)
            case .remainder: (right == -1 ? 0 : left % right, false)
            }
        if overflow { throw .overflow }
        return result
    }

    private func apply(_ left: SQLDecimal, _ right: SQLDecimal) throws(Failure) -> SQLDecimal {
        try requireDivisor(isZero: right.isZero)
        let result =
            switch self {
            case .add: left.adding(right)
            case .subtract: left.adding(right.negated)
            case .multiply: left.multiplied(by: right)
            case .divide: left.divided(by: right)
            case .remainder: left.remainder(dividingBy: right)
            }
        guard let result else { throw .overflow }
        return result
    }

    private func requireDivisor(isZero: Bool) throws(Failure) {
        if isZero, self == .divide || self == .remainder { throw .divisionByZero }
    }
}

extension Expression.Comparison {
    /// - Parameter order: below, at or above 0.
    @inline(__always) func holds(for order: Int) -> Bool {
        switch self {
        case .equal: order == 0
        case .unequal: order != 0
        case .less: order < 0
        case .atMost: order <= 0
        case .greater: order > 0
        case .atLeast: order >= 0
        }
    }

    /// The same comparison with its operands exchanged.
    var mirrored: Self {
        [.less: .greater, .greater: .less, .atMost: .atLeast, .atLeast: .atMost][self] ?? self
    }
}

extension SQLValue {
    /// The longest string that an expression may make. Each of its levels could otherwise multiply the length.
    static let longestText = 16 << 20

    static func requireRoom(forText bytes: Int) throws(Failure) {
        if bytes > longestText { throw Failure("the string would have more than 16 MiB") }
    }

    /// Bounds a search that may compare each place of one text with all of another.
    static func requireShortSearch(_ text: Int, _ sought: Int) throws(Failure) {
        if text > (1 << 28) / max(sought, 1) {
            throw Failure("the texts are too long to search one for the other")
        }
    }

    static func text(_ text: String) throws(Failure) -> SQLValue {
        try requireRoom(forText: text.utf8.count)
        return .string(text)
    }

    /// As `order`, for values that can be compared. A date, a time or a timestamp can be compared with its text,
    /// and a timestamp with milliseconds.
    func compare(_ other: SQLValue) throws(Failure) -> Int {
        if family == other.family { return order(other) }
        switch (self, other) {
        case (.time, .string): return order(try SQLType.time.cast(other))
        case (.date, .string): return try exactTimestamp().compare(other)
        case (_, .string) where Instant(self) != nil, (_, .date) where Instant(self) != nil,
            (_, .integer) where Instant(self) != nil:
            return order(try other.exactTimestamp())
        case (.string, .time), (.string, .date),
            (.string, _) where Instant(other) != nil,
            (.date, _) where Instant(other) != nil, (.integer, _) where Instant(other) != nil:
            return -(try other.compare(self))
        case (.object, .string) where Interval(self) != nil:
            return order(try Coercion.interval.apply(other))
        case (.string, .object) where Interval(other) != nil: return -(try other.compare(self))
        default: throw .incomparable(self, other)
        }
    }

    func negated() throws(Failure) -> SQLValue {
        if case .double(let number) = self { return .double(-number) }
        if let interval = Interval(self) { return try interval.scaled { -$0 }.value }
        return try Expression.Arithmetic.subtract.apply(0, self)
    }

    // MARK: As an argument

    func number() throws(Failure) -> Double {
        guard let double else { throw .expected("a number", self) }
        return double
    }

    func whole() throws(Failure) -> Int {
        guard let integer else { throw .expected("a whole number", self) }
        return Int(integer)
    }

    func text() throws(Failure) -> String {
        guard let string else { throw .expected("a string", self) }
        return string
    }

    func elements() throws(Failure) -> [SQLValue] {
        guard case .array(let elements) = self else { throw .expected("an array", self) }
        return elements
    }

    /// As a condition, which null does not satisfy.
    func isTrue() throws(Failure) -> Bool {
        if case .boolean(let flag) = self { return flag }
        guard isNull else { throw .expected("true or false", self) }
        return false
    }

    /// Milliseconds since 1970, within a million years of it.
    func instant() throws(Failure) -> Int64 {
        let milliseconds: Int64? =
            switch self {
            case .timestamp(let number), .integer(let number): number
            case .date(let days): days.magnitude < 1 << 32 ? days * millisecondsInDay : nil
            case .string(let text): CivilTime.parse(text)
            default: Instant(self)?.milliseconds
            }
        guard let milliseconds, milliseconds.magnitude < 1 << 55 else {
            throw .expected("a time such as '2024-05-01T10:30:00', or its milliseconds,", self)
        }
        return milliseconds
    }

    // MARK: Parts

    /// Arrays count from 1, or backwards from -1.
    func element(_ index: SQLValue) throws(Failure) -> SQLValue {
        if isNull || index.isNull { return .null }
        if case .object(let members) = self {
            let key = try index.text().exact
            return members.first { $0.name.exact == key }?.value ?? .null
        }
        let (elements, number) = (try elements(), try index.whole())
        let place = number < 0 ? elements.count + number : number - 1
        return elements.indices.contains(place) ? elements[place] : .null
    }
}

/// Reads a member of structs, and notices if none of them has it.
final class InnerMember {
    let name: Name
    let place: TextPlace
    var wasFound = false
    /// The names in the first struct that lacked it.
    private var others: [String]?

    init(_ name: Name, at place: TextPlace) { (self.name, self.place) = (name, place) }

    /// nil unless there were structs, and none had it.
    var namesInstead: [String]? { wasFound ? nil : others }

    func value(in whole: SQLValue) throws(Failure) -> SQLValue {
        if whole.isNull { return .null }
        guard case .object(let members) = whole else { throw .expected("a struct", whole) }
        guard let index = name.index(in: members.lazy.map(\.name)) else {
            if others == nil { others = members.prefix(200).map(\.name) }
            return .null
        }
        wasFound = true
        return members[index].value
    }
}

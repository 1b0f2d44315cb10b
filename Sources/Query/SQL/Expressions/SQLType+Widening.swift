internal import ApusPrimitives

extension SQLType {
    var isNumber: Bool { self == .double || digits != nil }
    var isTemporal: Bool { self == .date || self == .time || self == .timestamp }
    var isOrdered: Bool {
        isNumber || isTemporal || self == .string || self == .bytes || self == .interval
    }
    /// Whether its text is the same on its own and within an array, a map or a struct.
    var hasPlainText: Bool { isNumber || self == .string || self == .boolean }

    /// How many digits an exact number has before and after its point.
    var digits: (whole: Int, scale: Int)? {
        switch self {
        case .int: (10, 0)
        case .bigint: (19, 0)
        case .decimal(let precision, let scale): (precision - scale, scale)
        default: nil
        }
    }

    /// The types of its elements, values or members; nil for a type that has none.
    var innerTypes: [SQLType]? {
        switch self {
        case .array(let inner), .map(let inner): [inner]
        case .structure(let fields): fields.map(\.type)
        default: nil
        }
    }

    /// A decimal that gives up whole digits if it would have more than 38.
    static func capped(whole: Int, scale: Int) -> SQLType {
        .decimal(precision: min(whole + scale, SQLDecimal.mostDigits), scale: scale)
    }

    /// Whether it becomes the other without CAST.
    func widens(to target: SQLType) -> Bool {
        switch (self, target) {
        case (.int, .bigint), (.date, .timestamp), (.string, .bytes): return true
        case (.string, _) where target.isTemporal || target == .interval: return true
        case (_, .double): return isNumber
        case (_, .decimal(let precision, let scale)):
            guard let digits, digits.scale <= scale else { return false }
            return digits.whole <= precision - scale || precision == SQLDecimal.mostDigits
        case (.array(let own), .array(let other)), (.map(let own), .map(let other)):
            return own.widens(to: other)
        case (.structure(let own), .structure(let others)):
            return zip(own, others.indexes(of: own)).allSatisfy { field, index in
                index.map { field.type.widens(to: others[$0].type) } ?? false
            }
        default: return self == target
        }
    }

    /// The narrowest type to which all of them widen.
    static func common(_ types: [SQLType]) -> SQLType? {
        types.dropFirst().reduce(types.first) { $0?.common(with: $1) }
    }

    func common(with other: SQLType) -> SQLType? {
        if self == .interval || other == .interval {
            return Set([self, other]).isSubset(of: [.interval, .string]) ? .interval : nil
        }
        switch (self, other) {
        case (.array(let own), .array(let other)): return own.common(with: other).map(Self.array)
        case (.map(let own), .map(let other)): return own.common(with: other).map(Self.map)
        case (.structure(var fields), .structure(let others)):
            for (field, index) in zip(others, fields.indexes(of: others)) {
                guard let index else {
                    fields.append(field)
                    continue
                }
                guard let type = fields[index].type.common(with: field.type) else { return nil }
                fields[index] = SQLField(field.name, type)
            }
            return fields.count <= Self.mostParts ? .structure(fields) : nil
        default:
            if other.widens(to: self) { return self }
            if widens(to: other) { return other }
            guard let left = digits, let right = other.digits else { return nil }
            return .capped(whole: max(left.whole, right.whole), scale: max(left.scale, right.scale))
        }
    }

    /// How many types may lie within one that an expression makes. Each query of a chain could double them.
    static let mostParts = 10_000
}

extension [SQLField] {
    /// For each of the others, the index of the field here that has exactly its name.
    func indexes(of others: [SQLField]) -> [Int?] {
        let indexes = Dictionary(zip(map(\.name.exact), indices)) { first, _ in first }
        return others.map { indexes[$0.name.exact] }
    }
}

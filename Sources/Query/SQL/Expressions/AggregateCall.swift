internal import ApusPrimitives

/// An aggregate with its constant arguments.
struct AggregateCall {
    var aggregate: Aggregate
    let rules: Rules
    /// In PostgreSQL's dialect, only memory or `mostBytes` bounds a collection.
    private(set) var mostEntries: Int
    /// Whether it was told how many values to keep.
    private(set) var hasCount = false
    private(set) var keepsNulls: Bool
    /// What its entries may take when they are packed; nil unless they are stored.
    var mostBytes: Int?
    private(set) var statistic: StatisticCall?
    /// Whether the sum of no values is null, and not 0.
    var showsEmptySum: Bool

    var collects: Bool {
        hasCount || [.list, .set, .histogram, .countDistinct].contains(aggregate)
    }

    init(_ aggregate: Aggregate, _ node: Expression, _ rules: Rules) throws(SQLError) {
        try Compiler.require(aggregate.arity, aggregate.rawValue, node)
        self.rules = rules
        showsEmptySum = rules.isStrict
        mostEntries = rules.isStrict ? .max : Aggregate.mostEntries
        (self.aggregate, keepsNulls) = (aggregate, aggregate == .list || aggregate == .set)
        if let written = node.statistic {
            statistic = try StatisticCall(written, node, rules)
            return
        }
        var constants = node.operands.dropFirst()
        if aggregate != .top, let ignoresNulls = constants.last?.literal?.boolean {
            keepsNulls = !ignoresNulls
            constants.removeLast()
        }
        guard let last = constants.last else { return }
        guard constants.count == 1 else {
            throw SQLError("TRUE or FALSE is expected here", at: last.place)
        }
        guard let count = last.literal?.integer, (1...Int64(Aggregate.mostEntries)).contains(count)
        else {
            throw SQLError(
                "\(aggregate.rawValue) keeps from 1 to \(Aggregate.mostEntries) values; write the number",
                at: last.place)
        }
        (mostEntries, hasCount) = (Int(count), true)
    }

    /// nil if it does not take such values.
    func resultType(for argument: SQLType?) -> SQLType? {
        switch (aggregate, argument) {
        case (.count, _): .bigint
        case (.countDistinct, let type?): type.hasMap ? nil : .bigint
        case (.statistic, let type?): statistic?.resultType(for: type)
        case (.sum, let type?): type.typeOfSum
        case (.average, .interval?), (.minimum, .interval?), (.maximum, .interval?): .interval
        case (.average, .int), (.average, .bigint), (.average, .double),
            (.average, .decimal):
            .double
        case (.minimum, let type?), (.maximum, let type?): type.isNested ? nil : type
        case (.top, let type?): type.isNested ? nil : .array(type)
        case (.latest, let type?), (.earliest, let type?): hasCount ? .array(type) : type
        case (.list, let type?), (.set, let type?): .array(type)
        case (.histogram, .string): .map(.bigint)
        default: nil
        }
    }
}

extension SQLType {
    /// nil if its values cannot be added up. A sum is wider than its terms, because it grows for years.
    var typeOfSum: SQLType? {
        switch self {
        case .int, .bigint: .bigint
        case .decimal(let precision, let scale):
            .decimal(precision: min(precision + 12, SQLDecimal.mostDigits), scale: scale)
        case .double, .interval: self
        default: nil
        }
    }
}

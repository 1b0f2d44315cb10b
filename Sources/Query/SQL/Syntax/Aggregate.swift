enum Aggregate: String, CaseIterable {
    case count = "COUNT"
    case sum = "SUM"
    case minimum = "MIN"
    case maximum = "MAX"
    case average = "AVG"
    case countDistinct = "COUNT_DISTINCT"
    case latest = "LATEST_BY_OFFSET"
    case earliest = "EARLIEST_BY_OFFSET"
    case list = "COLLECT_LIST"
    case set = "COLLECT_SET"
    case top = "TOPK"
    case histogram = "HISTOGRAM"
    /// Any of those that only finite queries have. No call has this name.
    case statistic = "a statistic"

    /// How many values a call may ask to keep. In ksqlDB's dialect it bounds lists, sets and histograms too.
    static let mostEntries = 1000

    init?(of expression: Expression) {
        switch expression.kind {
        case .call(let name): self.init(rawValue: name)
        case .statistic: self = .statistic
        default: return nil
        }
    }

    var arity: ClosedRange<Int> {
        switch self {
        case .count: 0...1
        case .top: 2...2
        case .statistic: 1...Int.max
        case .latest, .earliest: 1...3
        default: 1...1
        }
    }
}

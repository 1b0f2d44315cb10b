internal import ApusPrimitives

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

    /// How many entries a list, a set or a histogram keeps.
    static let mostEntries = 1000

    var arity: ClosedRange<Int> { self == .count ? 0...1 : self == .top ? 2...2 : 1...1 }
}

/// Where a record stands. Within a partition the offset says which is later, and between partitions the timestamp.
struct RecordOrigin {
    var partition = 0
    var offset: Int64 = 0
    var timestamp: Int64 = 0

    func isAfter(_ other: RecordOrigin) -> Bool {
        partition == other.partition
            ? offset >= other.offset : (timestamp, partition) > (other.timestamp, other.partition)
    }
}

/// The state of one aggregate in one group.
struct Accumulator {
    /// The distinct values, in the order in which they came, with their counts.
    private final class Entries {
        var values: [SQLValue] = []
        var counts: [SQLValue: Int64] = [:]
    }

    private var count: Int64 = 0
    /// The sum, or the value that is kept.
    private var value = SQLValue.null
    private var origin = RecordOrigin()
    private var entries: Entries?

    /// Returns by how many bytes the state has grown. If it throws, the state is unchanged.
    ///
    /// - Parameter most: how many entries to keep.
    mutating func add(_ new: SQLValue, to aggregate: Aggregate, most: Int, from place: RecordOrigin)
        throws(Failure) -> Int
    {
        if new.isNull, aggregate != .list, aggregate != .set { return 0 }
        switch aggregate {
        case .count: count += 1
        case .sum, .average:
            value = try sum(with: new)
            count += 1
        case .minimum, .maximum:
            let beats: Expression.Comparison = aggregate == .minimum ? .less : .greater
            if try beats.holds(new, value) || value.isNull { return keep(new, place) }
        case .latest, .earliest:
            let wins = aggregate == .latest ? place.isAfter(origin) : !place.isAfter(origin)
            if wins || value.isNull { return keep(new, place) }
        case .countDistinct, .list, .set, .top, .histogram:
            let isNew = entries == nil
            let entries = entries ?? Entries()
            self.entries = entries
            return try Self.add(new, to: entries, aggregate, most: most) + (isNew ? 200 : 0)
        }
        return 0
    }

    /// A sum of integers that outgrows them goes on as a decimal.
    private func sum(with new: SQLValue) throws(Failure) -> SQLValue {
        if case .integer(let left) = value, case .integer(let right) = new {
            let (sum, overflow) = left.addingReportingOverflow(right)
            return overflow
                ? try Expression.Arithmetic.add.apply(.decimal(SQLDecimal(left)), new)
                : .integer(sum)
        }
        guard new.family == SQLValue.integer(0).family else { throw .expected("a number", new) }
        return value.isNull ? new : try Expression.Arithmetic.add.apply(value, new)
    }

    private mutating func keep(_ new: SQLValue, _ place: RecordOrigin) -> Int {
        defer { (value, origin) = (new, place) }
        return new.weight - value.weight
    }

    private static func add(_ new: SQLValue, to entries: Entries, _ aggregate: Aggregate, most: Int)
        throws(Failure) -> Int
    {
        if aggregate == .top {
            if let first = entries.values.first { _ = try first.compare(new) }
            let place = entries.values.lastIndex { $0.order(new) >= 0 }.map { $0 + 1 } ?? 0
            if place >= most { return 0 }
            entries.values.insert(new, at: place)
            return new.weight
                - (entries.values.count > most ? entries.values.removeLast().weight : 0)
        }
        if aggregate != .list, let index = entries.counts.index(forKey: new) {
            entries.counts.values[index] += 1
            return 0
        }
        if aggregate != .countDistinct {
            guard entries.values.count < most else {
                throw Failure("\(aggregate.rawValue) keeps only its first \(most) entries")
            }
            entries.values.append(new)
        }
        if aggregate != .list { entries.counts[new] = 1 }
        // A table is partly empty, and is there twice while it grows.
        return new.weight + 96
    }

    func result(of aggregate: Aggregate) -> SQLValue {
        switch aggregate {
        case .count: .integer(count)
        case .sum: value.isNull ? 0 : value
        case .average: value.double.map { .double($0 / Double(count)) } ?? .null
        case .minimum, .maximum, .latest, .earliest: value
        case .countDistinct: .integer(Int64(entries?.counts.count ?? 0))
        case .list, .set, .top: .array(entries?.values ?? [])
        case .histogram:
            .object(
                (entries?.values ?? []).map {
                    SQLMember($0.description, .integer(entries?.counts[$0] ?? 0))
                })
        }
    }
}

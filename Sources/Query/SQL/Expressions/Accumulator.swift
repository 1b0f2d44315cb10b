internal import ApusPrimitives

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
    final class Entries {
        var values: [SQLValue] = []
        var counts: [SQLValue: Int64] = [:]
        /// Of the packed values, if they are stored.
        var bytes = 0
        /// For a variance: the mean, and the sum of the squared distances from it.
        var mean = 0.0
        var squares = 0.0
        var moments = PairedMoments()

        /// The first value that `key` has got.
        private var example = SQLValue.null

        /// What stands for a value among the distinct ones.
        func key(of new: SQLValue, _ rules: Rules) throws(Failure) -> SQLValue {
            if example.isNull { example = new }
            if rules.isStrict, !rules.canHash(new, with: example) {
                throw .incomparable(new, example)
            }
            return rules.key(new)
        }

        /// Call it before a value is added.
        func makeRoom(for new: SQLValue, replacing old: SQLValue? = nil, _ call: AggregateCall)
            throws(Failure)
        {
            guard let most = call.mostBytes else { return }
            func size(_ value: SQLValue) -> Int { PackedValues.pack(CollectionOfOne(value)).count }
            let total = bytes + size(new) - (old.map(size) ?? 0)
            guard total <= most else {
                throw Failure("\(call.aggregate.rawValue) keeps only \(most) bytes of entries")
            }
            bytes = total
        }
    }

    var count: Int64 = 0
    /// The sum, or the value that is kept.
    var value = SQLValue.null
    var origin = RecordOrigin()
    var entries: Entries?

    /// Returns by how many bytes the state has grown. If it throws, the state is unchanged.
    mutating func add(_ new: SQLValue, to call: AggregateCall, from place: RecordOrigin)
        throws(Failure) -> Int
    {
        if new.isNull, !call.keepsNulls { return 0 }
        let aggregate = call.aggregate
        switch aggregate {
        case .count: count &+= 1
        case .sum, .average:
            value = try sum(with: new)
            count &+= 1
        case .minimum, .maximum:
            let beats: Expression.Comparison = aggregate == .minimum ? .less : .greater
            if try call.rules.holds(new, beats, value) ?? true { return keep(new, place) }
        case .latest where !call.hasCount, .earliest where !call.hasCount:
            let wins = aggregate == .latest ? place.isAfter(origin) : !place.isAfter(origin)
            if exchange(&count, with: 1) == 0 || wins { return keep(new, place) }
        case .statistic: if let statistic = call.statistic { return try add(new, to: statistic) }
        case .countDistinct, .list, .set, .top, .histogram, .latest, .earliest:
            let isNew = entries == nil
            let entries = entries ?? Entries()
            self.entries = entries
            // Stored values stay as they came.
            let isKey = aggregate == .countDistinct && call.mostBytes == nil
            return try Self.add(isKey ? entries.key(of: new, call.rules) : new, to: entries, call)
                + (isNew ? 200 : 0)
        }
        return 0
    }

    /// A sum of integers that outgrows them goes on as a decimal.
    func sum(with new: SQLValue) throws(Failure) -> SQLValue {
        if case .integer(let left) = value, case .integer(let right) = new {
            let (sum, overflow) = left.addingReportingOverflow(right)
            return overflow
                ? try Expression.Arithmetic.add.apply(.decimal(SQLDecimal(left)), new)
                : .integer(sum)
        }
        guard new.family == SQLValue.integer(0).family || Interval(new) != nil,
            value.isNull || value.family == new.family
        else { throw .expected(Interval(value) == nil ? "a number" : "an interval", new) }
        return value.isNull ? new : try Expression.Arithmetic.add.apply(value, new)
    }

    private mutating func keep(_ new: SQLValue, _ place: RecordOrigin) -> Int {
        defer { (value, origin) = (new, place) }
        return new.weight - value.weight
    }

    private static func add(_ new: SQLValue, to entries: Entries, _ call: AggregateCall)
        throws(Failure) -> Int
    {
        let (aggregate, most) = (call.aggregate, call.mostEntries)
        let isFull = entries.values.count >= most
        if aggregate == .latest || aggregate == .earliest {
            if isFull, aggregate == .earliest { return 0 }
            try entries.makeRoom(for: new, replacing: isFull ? entries.values.first : nil, call)
            entries.values.append(new)
            return new.weight - (isFull ? entries.values.removeFirst().weight : 0)
        }
        if aggregate == .top {
            if let first = entries.values.first { _ = try first.compare(new) }
            let place =
                entries.values.lastIndex { call.rules.order($0, new) >= 0 }.map { $0 + 1 } ?? 0
            if place >= most { return 0 }
            try entries.makeRoom(for: new, replacing: isFull ? entries.values.last : nil, call)
            entries.values.insert(new, at: place)
            return new.weight
                - (entries.values.count > most ? entries.values.removeLast().weight : 0)
        }
        if aggregate != .list, let index = entries.counts.index(forKey: new) {
            entries.counts.values[index] &+= 1
            return 0
        }
        if aggregate != .countDistinct || call.mostBytes != nil {
            if isFull {
                throw Failure("\(aggregate.rawValue) keeps only its first \(most) entries")
            }
            try entries.makeRoom(for: new, call)
            entries.values.append(new)
        }
        if aggregate != .list { entries.counts[new] = 1 }
        // A table is partly empty, and is there twice while it grows.
        return new.weight + 96
    }

    var average: SQLValue {
        value.double.map { .double($0 / Double(count)) }
            ?? (try? Expression.Arithmetic.divide.apply(value, .integer(count))) ?? .null
    }

    func result(of call: AggregateCall) -> SQLValue {
        switch call.aggregate {
        case .count: .integer(count)
        case .sum: value.isNull && !call.showsEmptySum ? 0 : value
        case .average: average
        case .statistic: call.statistic.map { result(of: $0) } ?? .null
        case .minimum, .maximum, .latest, .earliest:
            call.hasCount ? .array(entries?.values ?? []) : value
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

internal import ApusPrimitives

/// Each key's newest record, for `TABLE(topic)`. It keeps only the slots that the query reads.
struct NewestRecords {
    /// In the order in which the keys came. `values` is nil for a deleted key.
    private(set) var entries: [(origin: RecordOrigin, values: [SQLValue]?)] = []
    private var indexes: [Bytes: Int] = [:]
    /// What it holds of the query's memory.
    private(set) var weight = 0

    /// Returns by how many bytes it has grown.
    mutating func put(_ values: [SQLValue]?, for key: Bytes, from origin: RecordOrigin) -> Int {
        var growth = values?.weight ?? 0
        if let index = indexes[key] {
            guard origin.isAfter(entries[index].origin) else { return 0 }
            growth -= entries[index].values?.weight ?? 0
            entries[index] = (origin, values)
        } else {
            // A copy, because a slice would keep its whole batch.
            indexes[key.detached] = entries.count
            entries.append((origin, values))
            growth += key.count + 240
        }
        weight += growth
        return growth
    }
}

/// The rows of a source that is held for a join, by their keys. It keeps only the slots that later stages read.
///
/// Invariant: the rows of one key are a chain, in the order in which they came.
struct JoinIndex {
    private let slots: [Int]
    /// Those of row `i` begin at `i * slots.count`.
    private var values: [SQLValue] = []
    /// For each row, the next one of its key; -1 for the last.
    private var successors: [Int32] = []
    /// By the number of the key.
    private var chains: [(first: Int32, last: Int32)] = []
    private var keys: KeyTable
    /// For each row, whether it has found a partner.
    var hasMatched: [Bool] = []

    init(_ fields: [Field], _ rules: Rules) {
        slots = fields.filter { $0.use == .row }.map(\.slot)
        keys = KeyTable(rules)
    }

    var isFull: Bool { hasMatched.count >= GroupTable.mostGroups }
    var types: KeyTypes { keys.types }

    /// Keeps the source's part of a row. One without a key matches nothing.
    ///
    /// - Precondition: it is not full.
    /// - Returns: by how many bytes it has grown, and a part of the key that cannot be compared with the others.
    mutating func add(_ row: Row, for key: [SQLValue]?) -> (growth: Int, KeyTypes.Mismatch?) {
        let number = Int32(successors.count)
        // Arrays and tables are partly empty.
        var growth = 16
        for slot in slots {
            values.append(row[slot])
            growth += row[slot].weight + MemoryLayout<SQLValue>.stride / 2
        }
        successors.append(-1)
        hasMatched.append(false)
        guard let key else { return (growth, nil) }
        guard let chain = keys.number(of: key) else {
            chains.append((number, number))
            return (growth + key.weight + 24, keys.add(key))
        }
        successors[Int(chains[chain].last)] = number
        chains[chain].last = number
        return (growth, nil)
    }

    /// The number of the first row that has this key.
    mutating func firstRow(of key: [SQLValue]) -> Int? {
        keys.number(of: key).map { Int(chains[$0].first) }
    }

    func row(after number: Int) -> Int? { successors[number] < 0 ? nil : Int(successors[number]) }

    func load(_ number: Int, into row: inout Row) {
        for index in slots.indices { row[slots[index]] = values[number * slots.count + index] }
    }

    var unmatched: [Int] { hasMatched.indices.filter { !hasMatched[$0] } }
}

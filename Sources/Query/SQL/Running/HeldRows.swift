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

/// The rows of a join's right side, by their keys.
struct JoinIndex {
    private(set) var rows: [[SQLValue]] = []
    /// For each row, whether it has found a partner.
    var hasMatched: [Bool] = []
    private var numbersByKey: [[SQLValue]: [Int]] = [:]
    /// For each part of the key, a value of each family that it has had.
    private var examples: [[SQLValue]]

    init(keyCount: Int) { examples = Array(repeating: [], count: keyCount) }

    /// Returns by how many bytes it has grown. A row without a key matches nothing.
    mutating func add(_ values: [SQLValue], for key: [SQLValue]?) -> Int {
        rows.append(values)
        hasMatched.append(false)
        guard let key else { return values.weight + 16 }
        let count = numbersByKey.count
        numbersByKey[key, default: []].append(rows.count - 1)
        for (index, part) in key.enumerated()
        where !examples[index].contains(where: { $0.family == part.family }) {
            examples[index].append(part)
        }
        return values.weight + 32 + (numbersByKey.count > count ? key.weight + 96 : 0)
    }

    /// The indexes of the rows that have this key.
    func numbers(for key: [SQLValue]) -> [Int] { numbersByKey[key] ?? [] }

    var unmatched: [[SQLValue]] { rows.indices.filter { !hasMatched[$0] }.map { rows[$0] } }

    /// A part of the key that could match no row because of its type, and a value that the rows have there.
    func mismatch(in key: [SQLValue]) -> (index: Int, example: SQLValue)? {
        for (index, part) in key.enumerated() {
            guard let example = examples[index].first else { return nil }
            if !examples[index].contains(where: { $0.family == part.family }) {
                return (index, example)
            }
        }
        return nil
    }
}

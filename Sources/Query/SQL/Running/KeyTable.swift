/// Numbers the distinct keys of groups or of a join's rows, in the order in which they first come.
struct KeyTable {
    private let rules: Rules
    private var table = GroupTable()
    /// The numbers that stand for values such as doubles and arrays in the table's keys.
    private var numbers: [SQLValue: Int] = [:]
    /// Kept from call to call, so that a known key allocates nothing.
    private var words = GroupKeys()
    private(set) var types: KeyTypes

    init(_ rules: Rules) {
        self.rules = rules
        types = KeyTypes(rules)
    }

    var count: Int { table.count }
    var isFull: Bool { count >= GroupTable.mostGroups }

    /// Only for a key of which `GroupKeys.keeps` holds.
    func key(_ number: Int) -> [SQLValue] { table.key(of: number) }

    mutating func number(of key: [SQLValue]) -> Int? {
        encode(key, addsNumbers: false)
        return table.group(
            of: words.words.indices, in: words, hash: words.hash(words.words.indices))
    }

    @inline(__always) func number(of range: Range<Int>, in keys: borrowing GroupKeys, hash: UInt32)
        -> Int?
    {
        table.group(of: range, in: keys, hash: hash)
    }

    /// Gives a new key the next number. Returns a part of it that cannot be compared with the keys so far.
    ///
    /// - Precondition: the table is not full.
    mutating func add(_ key: [SQLValue]) -> KeyTypes.Mismatch? {
        encode(key, addsNumbers: true)
        table.add(words.words.indices, of: words, hash: words.hash(words.words.indices))
        return types.add(key)
    }

    private mutating func encode(_ key: [SQLValue], addsNumbers: Bool) {
        words.truncate(to: 0)
        for value in key {
            words.append(key: rules.key(value)) { value in
                if let number = numbers[value] { return number }
                if addsNumbers { numbers[value] = numbers.count }
                return addsNumbers ? numbers.count - 1 : -1
            }
        }
    }
}

internal import CApusJSONMembers

/// The keys of groups, one after another, as words. Two keys have equal words exactly if their values are equal.
///
/// Each value is a word with its tag and its length, and then its content. A timestamp has its nanoseconds as its length.
struct GroupKeys {
    private enum Tag: UInt64 {
        case null, boolean, integer, text, time, timestamp
        /// Any other value, by the number that its table has given it.
        case numbered
    }

    /// It differs in each process, so that nobody can prepare keys that collide.
    private static let seed = UInt64(truncatingIfNeeded: Hasher().finalize())

    private(set) var words: [UInt64] = []
    private let seed = Self.seed

    mutating func truncate(to count: Int) { words.removeLast(words.count - count) }

    @inline(__always) private mutating func append(_ tag: Tag, _ content: Int64) {
        words.append(tag.rawValue)
        words.append(UInt64(bitPattern: content))
    }

    @inline(__always) private mutating func append(text: UnsafeRawBufferPointer) {
        words.append(Tag.text.rawValue | UInt64(text.count) << 8)
        var start = 0
        // Each read is within the text.
        while start &+ 8 <= text.count {
            words.append(
                unsafe text.loadUnaligned(fromByteOffset: start, as: UInt64.self).littleEndian)
            start &+= 8
        }
        if start == text.count { return }
        var rest: UInt64 = 0
        for index in start..<text.count {
            rest |= UInt64(unsafe text[index]) &<< UInt64(8 &* (index &- start))
        }
        words.append(rest)
    }

    @inline(__always) private mutating func append(_ instant: Instant) {
        words.append(Tag.timestamp.rawValue | UInt64(instant.nanoseconds) << 8)
        words.append(UInt64(bitPattern: instant.milliseconds))
    }

    /// Appends what `Rules.key` gives. Returns false, and appends nothing, if it leaves the cell to the row evaluator.
    @inline(__always) mutating func append(_ cell: ColumnCell, _ rules: Rules) -> Bool {
        switch cell.kind {
        case .null where rules.isStrict: append(.null, 0)
        case .boolean: append(.boolean, cell.integer)
        case .integer: append(.integer, cell.integer)
        case .timestamp, .date: append(cell.instant)
        // Long keys are left out, so that a batch stays small.
        case .text where cell.count <= 256:
            if rules.isUntyped, let instant = unsafe Instant(text: cell.memory) {
                append(instant)
            } else {
                unsafe append(text: cell.memory)
            }
        default: return false
        }
        return true
    }

    /// Takes what `Rules.key` has given.
    mutating func append(key value: SQLValue, number: (SQLValue) -> Int) {
        switch value {
        case .null: append(.null, 0)
        case .boolean(let flag): append(.boolean, flag ? 1 : 0)
        case .integer(let number): append(.integer, number)
        case .time(let time): append(.time, time)
        // The text is only read, within the closure.
        case .string(var text): text.withUTF8 { unsafe append(text: UnsafeRawBufferPointer($0)) }
        default:
            if let instant = Instant(value) { return append(instant) }
            // 1.0 is in the group of 1.
            if let whole = value.integer { return append(.integer, whole) }
            append(.numbered, Int64(number(value)))
        }
    }

    /// Whether `values(at:)` gives the value back as it is.
    static func keeps(_ value: SQLValue, _ rules: Rules) -> Bool {
        switch value {
        case .null, .boolean, .integer, .time, .timestamp: true
        case .string: rules.key(value).string != nil
        default: false
        }
    }

    mutating func append(_ range: Range<Int>, of other: borrowing GroupKeys) {
        words += other.words[range]
    }

    func values(at range: Range<Int>) -> [SQLValue] {
        var values: [SQLValue] = []
        var place = range.lowerBound
        while place < range.upperBound {
            let tag = Tag(rawValue: words[place] & 0xff)
            let length = tag == .text ? Int(words[place] >> 8) : 8
            let content = words[(place + 1)...].prefix((length + 7) / 8)
            let number = Int64(bitPattern: content.first ?? 0)
            switch tag {
            case .boolean: values.append(.boolean(number != 0))
            case .integer: values.append(.integer(number))
            case .null: values.append(.null)
            case .time: values.append(.time(number))
            case .timestamp: values.append(.timestamp(number))
            case .text:
                let bytes = (0..<length).map {
                    UInt8(truncatingIfNeeded: words[place + 1 + $0 / 8] >> ($0 % 8 * 8))
                }
                values.append(.string(String(decoding: bytes, as: UTF8.self)))
            case .numbered, nil: preconditionFailure("the table keeps such a key as it came")
            }
            place += 1 + content.count
        }
        return values
    }

    @inline(__always) func hash(_ range: Range<Int>) -> UInt32 {
        var state = seed
        for index in range {
            let (high, low) = (state ^ words[index]).multipliedFullWidth(by: 0x9e37_79b9_7f4a_7c15)
            state = (high ^ low) &+ seed
        }
        return UInt32(truncatingIfNeeded: (state &* 0x9e37_79b9_7f4a_7c15) >> 32)
    }
}

/// Numbers the keys of groups in the order in which they first come. It is a flat table with linear probing.
///
/// Invariant: at most half of the slots are used.
struct GroupTable {
    private struct Slot {
        var hash: UInt32 = 0
        var group: Int32 = -1
    }

    /// A slot has 31 bits for a group's number.
    static let mostGroups = 1 << 30

    private var slots = [Slot](repeating: Slot(), count: 16)
    private var keys = GroupKeys()
    /// The key of group `i` lies between `ends[i]` and `ends[i + 1]`.
    private var ends = [0]

    var count: Int { ends.count - 1 }

    func key(of group: Int) -> [SQLValue] { keys.values(at: ends[group]..<ends[group + 1]) }

    @inline(__always) func group(of range: Range<Int>, in other: borrowing GroupKeys, hash: UInt32)
        -> Int?
    {
        var place = Int(hash)
        while case let slot = slots[place & (slots.count &- 1)], slot.group >= 0 {
            place &+= 1
            guard slot.hash == hash else { continue }
            let start = ends[Int(slot.group)]
            guard ends[Int(slot.group) &+ 1] &- start == range.count else { continue }
            var difference: UInt64 = 0
            for index in 0..<range.count {
                difference |= keys.words[start &+ index] ^ other.words[range.lowerBound &+ index]
            }
            if difference == 0 { return Int(slot.group) }
        }
        return nil
    }

    /// - Precondition: the key is new, and there are fewer than `mostGroups`.
    mutating func add(_ range: Range<Int>, of other: borrowing GroupKeys, hash: UInt32) {
        if 2 * ends.count > slots.count {
            let old = slots
            slots = [Slot](repeating: Slot(), count: 2 * old.count)
            for slot in old where slot.group >= 0 { insert(slot) }
        }
        insert(Slot(hash: hash, group: Int32(count)))
        keys.append(range, of: other)
        ends.append(keys.words.count)
    }

    private mutating func insert(_ slot: Slot) {
        var place = Int(slot.hash)
        while slots[place & (slots.count - 1)].group >= 0 { place += 1 }
        slots[place & (slots.count - 1)] = slot
    }
}

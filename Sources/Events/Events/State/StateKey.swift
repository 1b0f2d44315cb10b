internal import ApusPrimitives

/// The keys of a job's state topic: a state's name, a zero, a `Kind`, a number if the kind has one,
/// and the program's key. Numbers are big-endian, of 8 bytes. Stored states depend on this layout.
struct StateKey: Sendable {
    enum Kind: UInt8 {
        /// A value of a state or a table.
        case value = 1
        /// With the window's start: its value.
        case window = 2
        /// The time of the key's timer, then each open session's start, end and value.
        case sessions = 3
        /// With the side of a join: the first and the next number of the key's records.
        case joinRange = 4
        /// With twice the record's number, plus its side: its time and value.
        case joinRecord = 5
        /// The stream time, the number of timer pages, the page that is being filled, and the rules.
        case clock = 6
        /// With the page's number: times and keys, earliest first.
        case timerPage = 7
        /// Without a name, and with an input's name as the key: its next offset and its topic id.
        case position = 8
        /// Without a name, in a local copy only: the next offset, a time and the topic id.
        case checkpoint = 9
    }

    /// For what belongs to the job as a whole.
    static let job = StateKey(name: "")

    private let name: Bytes

    init(name: String) { self.name = Bytes(name) }

    func callAsFunction(_ kind: Kind, _ number: Int64? = nil, _ key: Bytes = .empty) -> Bytes {
        var writer = ByteWriter(capacity: name.count + 10 + key.count)
        writer.write(raw: name)
        writer.write(UInt16(kind.rawValue))
        if let number { writer.write(number) }
        writer.write(raw: key)
        return writer.finish()
    }

    /// The number and the program's key, of a key that has both.
    func parts(of key: Bytes) throws -> (number: Int64, key: Bytes) {
        var reader = ByteReader(key)
        try reader.skip(name.count + 2)
        return (try reader.readInt64(), try reader.readBytes(count: reader.remaining))
    }

    /// The program's key, of a key without a number.
    func key(of key: Bytes) throws -> Bytes {
        var reader = ByteReader(key)
        try reader.skip(name.count + 2)
        return try reader.readBytes(count: reader.remaining)
    }
}

extension Bytes {
    /// Numbers of 8 bytes, and then `rest`.
    init(numbers: Int64..., rest: Bytes = .empty) {
        var writer = ByteWriter(capacity: 8 * numbers.count + rest.count)
        for number in numbers { writer.write(number) }
        writer.write(raw: rest)
        self = writer.finish()
    }
}

extension Int64 {
    /// As an event's time: not before 1970, and far enough from the limit that windows can be added.
    var asEventTime: Int64 { Swift.min(Swift.max(self, 0), 1 << 61) }
}

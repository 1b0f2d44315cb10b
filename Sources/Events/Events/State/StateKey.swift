package import ApusPrimitives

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
        /// Only in joins that release 0.3 began. With the side: the first and the next number of the
        /// key's records.
        case formerJoinRange = 4
        /// Likewise, with twice the record's number, plus its side: its time and value.
        case formerJoinRecord = 5
        /// The stream time, the number of timer pages, the page that is being filled, and the rules.
        case clock = 6
        /// With the page's number: times and keys, earliest first.
        case timerPage = 7
        /// Without a name, and with an input's name as the key: its next offset and its topic id.
        case position = 8
        /// Without a name, in a local copy only: the next offset, a time and the topic id.
        case checkpoint = 9
        /// With a join's bucket of time: the first and the next number of the key's records on each side.
        case joinBucket = 10
        /// With the bucket, and before the key twice the record's number plus its side: its time, its
        /// value, and whether it has matched.
        case joinRecord = 11
        /// The stream time at which a join got its buckets.
        case upgrade = 12
        /// The time of the key's timer, the time at which the key is due, and its value if it has one.
        case deadline = 13
        /// Without a name: the `JobShape`.
        case shape = 14
        /// Without a name: when the partition was first written, and how many the stage had.
        case birth = 15
        /// Without a name, and with an input's name as the key: its `PlacementSample`.
        case placement = 16
        /// Without a name: the mark of records that the job has handled before it appended them.
        case mark = 17
        /// Without a name: a step's turn, and the number of its next parcel for each partition.
        case outbox = 18
        /// Without a name, with an upstream partition and a step's name: how far that `Channel` is.
        case channel = 19
        /// Without a name, with a parcel's number, an upstream partition and a step's name: the
        /// parcel's offset and its bytes.
        case parcel = 20
        /// Without a name: the `PartitionClock`.
        case partitionClock = 26
        /// The numbers of a join's first block and of its next one.
        case joinBlocks = 27
        /// With its number: a `JoinBlock`.
        case joinBlock = 28
        /// Without a name: the `StoredHolds`.
        case holds = 31
        /// Without a name, with an upstream partition and a step's name: the time that this partition holds.
        case upstreamHold = 32
        /// How many of a join's records that are stored by key are unmatched, unless none is.
        case joinUnmatched = 35
        /// Without a name, in a local copy only: the offset of the last record that it has, and a checksum.
        case lastCopied = 21
        /// Without a name: the `StageProgress`, which is the last record of each commit.
        case progress = 22
        /// Without a name: the number of the commit that this record begins.
        case commitStart = 23
        /// Without a name, and with an input's name as the key: an `InputReset`.
        case reset = 24
    }

    /// For what belongs to the job as a whole.
    static let job = StateKey(name: "")

    private let name: Bytes

    init(name: String) { self.name = Bytes(name) }

    func callAsFunction(_ kind: Kind, _ number: Int64? = nil, _ key: Bytes = .empty) -> Bytes {
        let storage = ByteStorage(capacity: prefixLimit + key.count)
        let count = unsafe key.withUnsafeBytes {
            unsafe write(kind, number, $0, to: storage.unsafeMutable)
        }
        return storage.bytes(0..<count)
    }

    /// The most bytes that come before the program's key.
    var prefixLimit: Int { name.count + 10 }

    /// Writes a key, and returns its size.
    @inline(__always) func write(
        _ kind: Kind, _ number: Int64?, _ key: UnsafeRawBufferPointer,
        to memory: UnsafeMutableRawBufferPointer
    ) -> Int {
        unsafe name.withUnsafeBytes { unsafe memory.overwrite(with: $0, at: 0) }
        unsafe memory.overwrite(UInt16(kind.rawValue), at: name.count)
        if let number { unsafe memory.overwrite(number, at: name.count + 2) }
        let start = number == nil ? name.count + 2 : prefixLimit
        unsafe memory.overwrite(with: key, at: start)
        return start + key.count
    }

    /// nil for a key of a later release.
    func kind(of key: Bytes) -> Kind? {
        key.count < name.count + 2 ? nil : Kind(rawValue: key[name.count + 1])
    }

    /// Names a key of any state in a message.
    static func describe(_ key: Bytes) -> String {
        let name = Bytes(Array(key.array.prefix { $0 != 0 }))
        let numbers =
            switch StateKey(name: name.text ?? "").kind(of: key) {
            case .value, .sessions, .deadline: 0
            case .joinRecord, .parcel: 2
            default: 1
            }
        let own = key.slice(min(name.count + 2 + 8 * numbers, key.count)..<key.count)
        return "the key \(own.quoted) of the state \(name.quoted)"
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
    /// The beginning of a key or a name, for a message.
    var quoted: String {
        let shown = String(decoding: slice(0..<Swift.min(count, 100)).array, as: UTF8.self)
        return "\"\(shown.printable)\""
    }

    /// Numbers of 8 bytes, and then `rest`.
    package init(numbers: Int64..., rest: Bytes = .empty) {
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

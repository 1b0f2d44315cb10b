package import ApusPrimitives

/// The record headers that share groups obey. If a record repeats one, the last counts.
package enum QueueHeaders {
    /// Its value is a time in milliseconds since 1970, in decimal digits. No share group gets the record earlier.
    package static let due = "apus-due-time"
    /// Its value is the `address` of the only share group that gets the record.
    package static let onlyFor = "apus-only-for"
    /// The bytes of either name, by which most other headers are told apart.
    @inline(__always) static var nameLength: Int { 13 }

    /// The longest that a record may wait in any topic: 365 days, in milliseconds.
    package static let longestWait: Int64 = 31_536_000_000

    /// Nobody means a time before 1973. These are seconds or a delay, and their records would not wait at all.
    package static var mistakenTimes: Range<Int64> { 1..<100_000_000_000 }

    /// A topic's name has no colon.
    package static func address(of group: String, in topic: String) -> String {
        "\(topic):\(group)"
    }

    /// Whether this is the name of one of them.
    package static func contains(_ name: Bytes) -> Bool {
        name.count == nameLength && (name == Bytes(due) || name == Bytes(onlyFor))
    }
}

/// What the `QueueHeaders` of one record say.
struct QueueTerms {
    /// `.none` without the header; nil if its value is not a time.
    private(set) var due: Timestamp? = Timestamp.none
    private(set) var onlyFor: Range<Int>?

    /// - Parameter memory: in which `record` was read, so every field lies inside it.
    @inline(never) init(of record: RecordFields, in memory: UnsafeRawBufferPointer) {
        var reader = unsafe FieldReader(memory, from: record.headersStart)
        for _ in 0..<record.headerCount {
            guard let (field, value) = try? RecordFields.readHeader(&reader) else { return }
            guard let name = field.range, name.count == QueueHeaders.nameLength else { continue }
            if unsafe memory[name].elementsEqual(QueueHeaders.due.utf8) {
                due = unsafe Self.time(value.range ?? 0..<0, in: memory)
            } else if unsafe memory[name].elementsEqual(QueueHeaders.onlyFor.utf8) {
                onlyFor = value.range
            }
        }
    }

    /// Eighteen digits cannot overflow. The range lies inside the memory.
    private static func time(_ range: Range<Int>, in memory: UnsafeRawBufferPointer) -> Timestamp? {
        guard (1...18).contains(range.count) else { return nil }
        var time: Int64 = 0
        for position in range {
            let digit = unsafe memory[position] &- UInt8(ascii: "0")
            if digit > 9 { return nil }
            time = time * 10 + Int64(digit)
        }
        return Timestamp(time)
    }
}

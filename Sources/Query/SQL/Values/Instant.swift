internal import ApusPrimitives
internal import ApusTime

/// A point in time, to the nanosecond.
///
/// `SQLValue.timestamp` has whole milliseconds. Within a query a finer time is a struct with one member, so that it
/// compares and sorts exactly. A result has its milliseconds.
struct Instant: Hashable {
    /// No name in a statement can match it by accident.
    private static let memberName = "\0instant"

    /// Since 1970.
    let milliseconds: Int64
    /// Beyond the milliseconds, so below a million.
    var nanoseconds: Int64 = 0

    var value: SQLValue {
        if nanoseconds == 0 { return .timestamp(milliseconds) }
        let parts = [milliseconds, nanoseconds].map(SQLValue.integer)
        return .object([SQLMember(Self.memberName, .array(parts))])
    }

    /// nil unless the type is a timestamp, or is a date and this is a midnight.
    func value(as type: SQLType) -> SQLValue? {
        if type == .timestamp { return value }
        return type == .date ? days.map(SQLValue.date) : nil
    }

    /// nil unless it is a midnight.
    @inline(__always) var days: Int64? {
        nanoseconds == 0 && milliseconds % millisecondsInDay == 0
            ? milliseconds / millisecondsInDay : nil
    }

    /// Below, at or above 0.
    @inline(__always) func order(_ other: Instant) -> Int {
        if milliseconds == other.milliseconds { return Int(nanoseconds - other.nanoseconds) }
        return milliseconds < other.milliseconds ? -1 : 1
    }
}

extension Instant {
    /// nil unless the value is a timestamp, which may be finer than milliseconds.
    init?(_ value: SQLValue) {
        if case .timestamp(let milliseconds) = value {
            self.init(milliseconds: milliseconds)
            return
        }
        guard case .object(let members) = value, members.count == 1,
            members[0].name.exact == Self.memberName.exact,
            case .array(let parts) = members[0].value, parts.count == 2,
            let milliseconds = parts[0].integer, let nanoseconds = parts[1].integer,
            (1..<1_000_000).contains(nanoseconds)
        else { return nil }
        self.init(milliseconds: milliseconds, nanoseconds: nanoseconds)
    }

    init(_ time: ISOTime) {
        self.init(milliseconds: time.milliseconds, nanoseconds: time.nanoseconds)
    }

    /// Milliseconds, and maybe a point and six digits for the nanoseconds beyond them.
    init?(marked digits: Substring) {
        let parts = digits.split(separator: ".").map { Int64($0) }
        guard let milliseconds = parts.first ?? nil else { return nil }
        self.init(milliseconds: milliseconds, nanoseconds: (parts.dropFirst().first ?? nil) ?? 0)
    }

    /// A quick test that spares most text the parser. The memory is only read, within its length.
    @inline(__always) static func mayBe(_ text: UnsafeRawBufferPointer) -> Bool {
        unsafe text.count >= 8 && text[4] == 0x2d && text[0] &- 0x30 < 10
    }

    /// nil unless the text is ISO 8601, and names at least a day.
    @inline(__always) init?(text: UnsafeRawBufferPointer) {
        guard unsafe Self.mayBe(text), let time = unsafe ISOTime(text), time.hasDay else {
            return nil
        }
        self.init(time)
    }

    init?(text: String) {
        var text = text
        // The text is only read, within the closure.
        guard let found = text.withUTF8({ unsafe Instant(text: UnsafeRawBufferPointer($0)) })
        else { return nil }
        self = found
    }
}

extension SQLValue {
    /// As a cast to `TIMESTAMP`, but it keeps what is finer than milliseconds.
    func exactTimestamp() throws(Failure) -> SQLValue {
        if case .string(let text) = self, let time = ISOTime(text) { return Instant(time).value }
        return Instant(self) == nil ? try SQLType.timestamp.cast(self) : self
    }

    /// What a time has beyond the milliseconds that `instant` gives, in nanoseconds.
    var finerPart: Int64 {
        (string.flatMap(Instant.init(text:)) ?? Instant(self))?.nanoseconds ?? 0
    }

    /// The same, with whole milliseconds in each timestamp.
    var inMilliseconds: SQLValue {
        switch self {
        case .array(let elements): .array(elements.map(\.inMilliseconds))
        case .object(let members):
            Instant(self).map { .timestamp($0.milliseconds) }
                ?? .object(members.map { SQLMember($0.name, $0.value.inMilliseconds) })
        default: self
        }
    }
}

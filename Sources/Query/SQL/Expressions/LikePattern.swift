/// A pattern of `LIKE`. `%` stands for any text, and `_` for one Unicode scalar.
struct LikePattern {
    /// A byte of UTF-8, or one of these two.
    private typealias Part = UInt16
    private static let anyText: Part = 256
    private static let anyScalar: Part = 257

    private var parts: [Part] = []

    init(_ pattern: String, escape: Unicode.Scalar?) throws(Failure) {
        var isEscaped = false
        for scalar in pattern.unicodeScalars {
            if !isEscaped, scalar == escape {
                isEscaped = true
                continue
            }
            if !isEscaped, scalar == "%" || scalar == "_" {
                parts.append(scalar == "%" ? Self.anyText : Self.anyScalar)
            } else {
                parts += scalar.utf8.map(Part.init)
            }
            isEscaped = false
        }
        if isEscaped { throw Failure("the pattern ends with its escape character") }
    }

    func matches(_ text: String) -> Bool {
        var text = text
        // Safe: the memory is only read, within the closure.
        return text.withUTF8 { unsafe matches($0) }
    }

    /// After a mismatch it returns only to the last `%`, so the time is at most the product of the lengths.
    func matches(_ text: some RandomAccessCollection<UInt8>) -> Bool {
        func afterScalar(at start: Int) -> Int {
            var end = start + 1
            while end < text.count, byte(end) & 0xc0 == 0x80 { end += 1 }
            return end
        }
        func byte(_ index: Int) -> UInt8 { text[text.index(text.startIndex, offsetBy: index)] }
        var (place, part) = (0, 0)
        var retry: (place: Int, part: Int)?
        while place < text.count {
            let wanted = part < parts.count ? parts[part] : .max
            if wanted == Self.anyText {
                part += 1
                retry = (place, part)
            } else if wanted == Self.anyScalar || wanted == Part(byte(place)) {
                (place, part) = (
                    wanted == Self.anyScalar ? afterScalar(at: place) : place + 1, part + 1
                )
            } else if let last = retry {
                (place, part) = (afterScalar(at: last.place), last.part)
                retry = (place, part)
            } else {
                return false
            }
        }
        return parts[part...].allSatisfy { $0 == Self.anyText }
    }
}

/// Keeps what was made of the last text, because a pattern or a zone is nearly always the same in each row.
final class LastResult<Value> {
    private let make: (String) throws(Failure) -> Value
    private var last: (text: String, value: Value)?

    init(_ make: @escaping (String) throws(Failure) -> Value) { self.make = make }

    func value(for argument: SQLValue) throws(Failure) -> Value {
        if let last, argument == .string(last.text) { return last.value }
        let text = try argument.text()
        let value = try make(text)
        last = (text, value)
        return value
    }
}

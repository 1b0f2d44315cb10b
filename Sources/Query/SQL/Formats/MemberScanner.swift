internal import ApusJSONText
internal import ApusPrimitives

/// Finds the members of a JSON object without building their values, because a query reads few of them.
///
/// It checks the grammar of all the text. Escapes, arrays and objects that are wanted are left to `JSONValue`.
@safe struct MemberScanner {
    /// Where a member's name is, without its quotes, and where its value is.
    struct Member {
        var name: Range<Int>
        var value: Range<Int>
    }

    static let limits = JSONLimits(bytes: .max, depth: 100, isLenient: true)

    /// Safe: `consumes` lends it for the scanner's life, and each read checks its index.
    private let text: UnsafeRawBufferPointer
    private let start: UnsafeRawPointer?
    private let size: Int
    private var place = 0

    private init(text: UnsafeRawBufferPointer) {
        unsafe self.text = text
        unsafe start = text.baseAddress
        size = text.count
    }

    /// Replaces `members`. Returns whether the text is one JSON object.
    static func scan(_ text: Bytes, into members: inout [Member]) -> Bool {
        members.removeAll(keepingCapacity: true)
        return scan(text) { members.append($0) }
    }

    /// Returns whether the text is one JSON object.
    @inline(__always) static func scan(_ text: Bytes, _ found: (Member) -> Void) -> Bool {
        consumes(text) { $0.take("{") && $0.skipMembers(depth: 1, found) }
    }

    /// Where the elements are; nil unless the text is one JSON array.
    static func elements(of text: Bytes) -> [Range<Int>]? {
        var elements: [Range<Int>] = []
        let isArray = consumes(text) { scanner in
            scanner.take("[") && scanner.skipElements(depth: 1) { elements.append($0) }
        }
        return isArray ? elements : nil
    }

    /// Where the value is, without the space around it; nil unless the text is one JSON value.
    static func extent(of text: Bytes) -> Range<Int>? {
        var extent = 0..<0
        let isValue = consumes(text) { scanner in
            scanner.skipSpace()
            let start = scanner.place
            defer { extent = start..<scanner.place }
            return scanner.skipValue(depth: 0)
        }
        return isValue ? extent : nil
    }

    /// Whether `body` succeeds and leaves only space.
    @inline(__always) private static func consumes(
        _ text: Bytes, _ body: (inout MemberScanner) -> Bool
    ) -> Bool {
        unsafe text.withUnsafeBytes { memory in
            var scanner = unsafe MemberScanner(text: memory)
            if scanner.next == 0xef, unsafe memory.starts(with: [0xef, 0xbb, 0xbf]) {
                scanner.place = 3
            }
            guard body(&scanner) else { return false }
            scanner.skipSpace()
            return scanner.place == memory.count
        }
    }

    /// Zero at the end.
    @inline(__always) private var next: UInt8 {
        // The buffer's own subscript and count would each be a call.
        guard place < size, let start = unsafe start else { return 0 }
        return unsafe start.load(fromByteOffset: place, as: UInt8.self)
    }

    @inline(__always) private mutating func skipSpace() {
        while next <= 0x20, next == 0x20 || next == 0x0a || next == 0x0d || next == 0x09 {
            place &+= 1
        }
    }

    @inline(__always) private mutating func take(_ character: Unicode.Scalar) -> Bool {
        skipSpace()
        guard UInt32(next) == character.value else { return false }
        place &+= 1
        return true
    }

    /// The rest of an object.
    @inline(__always) private mutating func skipMembers(depth: Int, _ found: (Member) -> Void)
        -> Bool
    {
        if take("}") { return true }
        repeat {
            guard take("\""), case let name = place, skipString() else { return false }
            let nameEnd = place &- 1
            guard take(":") else { return false }
            skipSpace()
            let value = place
            guard skipValue(depth: depth) else { return false }
            found(Member(name: name..<nameEnd, value: value..<place))
        } while take(",")
        return take("}")
    }

    @inline(__always) private mutating func skipValue(depth: Int) -> Bool {
        if take("\"") { return skipString() }
        return next | 0x20 == UInt8(ascii: "{") ? skipNested(depth: depth &+ 1) : skipWord()
    }

    private mutating func skipNested(depth: Int) -> Bool {
        guard depth <= Self.limits.depth else { return false }
        if take("{") { return skipMembers(depth: depth) { _ in } }
        return take("[") && skipElements(depth: depth) { _ in }
    }

    /// The rest of an array.
    @inline(__always) private mutating func skipElements(depth: Int, _ found: (Range<Int>) -> Void)
        -> Bool
    {
        if take("]") { return true }
        repeat {
            skipSpace()
            let start = place
            guard skipValue(depth: depth) else { return false }
            found(start..<place)
        } while take(",")
        return take("]")
    }

    /// The rest of a string. It looks at eight bytes at a time for a quote or a backslash.
    @inline(__always) private mutating func skipString() -> Bool {
        let (ones, count) = (0x0101_0101_0101_0101 as UInt64, size)
        while place < count {
            if place &+ 8 <= count {
                let word = unsafe text.loadUnaligned(fromByteOffset: place, as: UInt64.self)
                    .littleEndian
                let (quotes, slashes) = (word ^ ones &* 0x22, word ^ ones &* 0x5c)
                let hits =
                    ((quotes &- ones) & ~quotes | (slashes &- ones) & ~slashes) & ones &* 0x80
                place &+= hits.trailingZeroBitCount / 8
                if hits == 0 { continue }
            }
            let byte = next
            place &+= byte == 0x5c ? 2 : 1
            if byte == 0x22 { return true }
        }
        return false
    }

    @inline(__always) private mutating func skipWord() -> Bool {
        let start = place
        if next == UInt8(ascii: "-") { place &+= 1 }
        let digits = place
        while next &- 0x30 < 10 { place &+= 1 }
        let isInteger = place > digits
        let end = place
        while (next | 0x20) &- 0x61 < 26 || next &- 0x30 < 10 || next == 0x2b || next == 0x2d
            || next == 0x2e
        {
            place &+= 1
        }
        if isInteger, place == end { return true }
        return unsafe Self.word(UnsafeRawBufferPointer(rebasing: text[start..<place])) != nil
    }

    // MARK: Values

    /// The value of a member that `scan` has found; nil if it is too large, or has a bad escape or bytes that are not UTF-8.
    static func value(at range: Range<Int>, in text: Bytes, isTyped: Bool = false) -> SQLValue? {
        let simple = unsafe text.withUnsafeBytes { memory -> SQLValue? in
            let value = unsafe UnsafeRawBufferPointer(rebasing: memory[range])
            let first = unsafe value[0]
            if first | 0x20 == UInt8(ascii: "{") { return nil }
            guard first == 0x22 else {
                return unsafe isTyped && value.contains(UInt8(ascii: "E")) ? nil : word(value)
            }
            let content = unsafe UnsafeRawBufferPointer(rebasing: value[1..<value.count - 1])
            let isPlain = unsafe content.allSatisfy { $0 != 0x5c && $0 < 0x80 }
            return isPlain ? unsafe .string(String(decoding: content, as: UTF8.self)) : nil
        }
        return simple ?? parse(text.slice(range), isTyped: isTyped)
    }

    static func parse(_ json: Bytes, isTyped: Bool) -> SQLValue? {
        (try? JSONValue(json, limits: limits)).map { SQLValue($0, isTyped: isTyped) }
    }

    /// A number, `true`, `false` or `null`. Like `JSONValue`, it is lenient about numbers such as `NaN`.
    private static func word(_ text: UnsafeRawBufferPointer) -> SQLValue? {
        if let number = unsafe shortNumber(text) { return number }
        if unsafe text.elementsEqual("null".utf8) { return .null }
        if unsafe text.elementsEqual("true".utf8) { return .boolean(true) }
        if unsafe text.elementsEqual("false".utf8) { return .boolean(false) }
        let number = SQLValue(number: unsafe String(decoding: text, as: UTF8.self))
        return number.isNull ? nil : number
    }

    /// Up to 15 digits, which a double holds exactly, so that one division rounds correctly.
    private static func shortNumber(_ text: UnsafeRawBufferPointer) -> SQLValue? {
        let isNegative = unsafe text.first == UInt8(ascii: "-")
        var (digits, count, divisor): (Int64, Int, Int64) = (0, 0, 0)
        for index in (isNegative ? 1 : 0)..<text.count {
            let byte = unsafe text[index]
            if byte == 0x2e, divisor == 0 {
                divisor = 1
                continue
            }
            guard byte &- 0x30 < 10, count < 15 else { return nil }
            (digits, count, divisor) = (
                digits &* 10 &+ Int64(byte &- 0x30), count &+ 1, divisor &* 10
            )
        }
        guard count > 0 else { return nil }
        if divisor == 0 { return .integer(isNegative ? -digits : digits) }
        return .double(Double(digits) / Double(isNegative ? -divisor : divisor))
    }
}

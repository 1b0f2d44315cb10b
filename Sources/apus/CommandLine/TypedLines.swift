internal import ApusPrimitives

/// Cuts input that a person typed or saved into lines: `TypedText` for input that comes in pieces.
///
/// - A line ends with LF or CRLF. A lone CR ends a line only if the input has no LF at all.
/// - A byte-order mark is dropped from the start of each line.
/// - UTF-16 becomes UTF-8. All other bytes stay as they are, because a record need not be text.
struct TypedLines {
    /// What is wrong with the line after those that were returned.
    struct Unreadable: Error { let reason: String }

    private enum State {
        /// Too little has come to tell the encoding.
        case starting([UInt8])
        case bytes
        /// `rest` is the start of a character whose end has not come yet.
        case utf16(isBigEndian: Bool, rest: [UInt8])
    }

    private static let lineFeed: UInt8 = 0x0a
    private static let carriageReturn: UInt8 = 0x0d

    private let isRaw: Bool
    private var splitter: LineSplitter
    private var state = State.starting([])
    private var sawLineFeed = false

    /// - Parameter isRaw: only LF ends a line, and every other byte is kept.
    init(limit: Int = LineSplitter.defaultLimit, isRaw: Bool = false) {
        self.isRaw = isRaw
        splitter = LineSplitter(limit: limit)
    }

    /// The lines that end with a piece. An empty piece is the end of the input.
    mutating func add(_ piece: Bytes) throws(Unreadable) -> [Bytes] {
        let decoded = isRaw ? piece : try decode(piece)
        var lines: [Bytes]
        do { lines = try splitter.add(decoded) } catch {
            throw Unreadable(reason: "is too long: \(error)")
        }
        sawLineFeed = sawLineFeed || !lines.isEmpty
        if piece.isEmpty, let last = splitter.end() {
            lines += isRaw ? [last] : split(last: last.withoutByteOrderMark)
        }
        return isRaw ? lines : lines.map { Self.withoutReturn($0.withoutByteOrderMark) }
    }

    /// Splits what follows the input's last LF.
    private func split(last: Bytes) -> [Bytes] {
        if last.isEmpty { return [] }
        if sawLineFeed { return [last] }
        var (lines, rest) = ([Bytes](), last)
        let separator = Bytes([Self.carriageReturn])
        while let parts = rest.split(at: separator) {
            lines.append(parts.before)
            rest = parts.after
        }
        return rest.isEmpty ? lines : lines + [rest]
    }

    private static func withoutReturn(_ line: Bytes) -> Bytes {
        let end = line.count - 1
        return end >= 0 && line[end] == carriageReturn ? line.slice(0..<end) : line
    }

    private mutating func decode(_ piece: Bytes) throws(Unreadable) -> Bytes {
        switch state {
        case .bytes: return piece
        case .utf16(let isBigEndian, let rest):
            return try decodeUTF16(rest + piece.array, isBigEndian, isLast: piece.isEmpty)
        case .starting(let earlier):
            let start = earlier + piece.array
            if !piece.isEmpty, Self.isTooShort(start) {
                state = .starting(start)
                return .empty
            }
            if let isBigEndian = Self.byteOrder(ofUTF16: start) {
                return try decodeUTF16(start, isBigEndian, isLast: piece.isEmpty)
            }
            state = .bytes
            return Bytes(start)
        }
    }

    /// Whether more input is needed to tell the encoding. A typed line is enough, however short.
    private static func isTooShort(_ start: [UInt8]) -> Bool {
        guard let end = start.firstIndex(of: lineFeed) else { return start.count < 4 }
        // It may be the first half of a little-endian line feed.
        return end == start.count - 1 && start.starts(with: [0xff, 0xfe])
    }

    /// Whether UTF-16 is big-endian; nil if the input is not UTF-16. Binary records may start as
    /// UTF-16 does, but their lines do not end as its lines do.
    private static func byteOrder(ofUTF16 start: [UInt8]) -> Bool? {
        let bytes = Bytes(start)
        guard case .utf16(let isBigEndian)? = TypedText.Encoding.utf16(startOf: bytes) else {
            return nil
        }
        let units = TypedText.units(of: bytes, isBigEndian: isBigEndian)
        let isText = start.contains(lineFeed) ? units.contains(0x0a) : units.first == 0xfeff
        return isText ? isBigEndian : nil
    }

    private mutating func decodeUTF16(_ bytes: [UInt8], _ isBigEndian: Bool, isLast: Bool)
        throws(Unreadable) -> Bytes
    {
        var units = TypedText.units(of: Bytes(bytes), isBigEndian: isBigEndian)
        if let last = units.last, UTF16.isLeadSurrogate(last) { units.removeLast() }
        let rest = Array(bytes[(2 * units.count)...])
        state = .utf16(isBigEndian: isBigEndian, rest: rest)
        guard !isLast || rest.isEmpty, !units.contains(0),
            let text = String(validating: units, as: UTF16.self)
        else { throw Unreadable(reason: "or a later one is not valid UTF-16, unlike the start") }
        return Bytes(text)
    }
}

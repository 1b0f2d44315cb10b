internal import ApusPrimitives

/// Cuts input that a person typed or saved into lines: `TypedText` for input that comes in pieces.
///
/// - A line ends with LF or CRLF. A lone CR ends a line only if the input has no LF at all.
/// - A byte-order mark is dropped from the start of each line.
/// - All other bytes stay as they are, because a record need not be text. But input with UTF-16's byte-order mark is refused.
struct TypedLines {
    /// What is wrong with the line after those that were returned.
    struct Unreadable: Error { let reason: String }

    private static let wideMarks: [[UInt8]] = [[0xff, 0xfe], [0xfe, 0xff]]
    private static let carriageReturn: UInt8 = 0x0d

    private let isRaw: Bool
    private var splitter: LineSplitter
    /// The first two bytes.
    private var start: [UInt8] = []
    private var sawLineFeed = false

    /// - Parameter isRaw: only LF ends a line, and every other byte is kept.
    init(limit: Int = LineSplitter.defaultLimit, isRaw: Bool = false) {
        self.isRaw = isRaw
        splitter = LineSplitter(limit: limit)
    }

    /// The lines that end with a piece. An empty piece is the end of the input.
    mutating func add(_ piece: Bytes) throws(Unreadable) -> [Bytes] {
        start += piece.slice(0..<min(piece.count, 2 - start.count)).array
        if !isRaw, Self.wideMarks.contains(start) {
            throw Unreadable(reason: "is in UTF-16; save the input as UTF-8")
        }
        var lines: [Bytes]
        do { lines = try splitter.add(piece) } catch {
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
}

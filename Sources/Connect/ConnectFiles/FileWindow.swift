internal import ApusConnectData
internal import ApusPrimitives

/// What a file holds after a position, cut into lines. A line ends with LF, CRLF or CR.
///
/// Bound: it holds about `readBytes`, or one line of up to `mostLineBytes`.
struct FileWindow: Sendable {
    struct Line {
        let offset: Int
        /// Without its end. Of a line that is too long, this is only the beginning.
        let content: Bytes
        var isTooLong = false
    }

    static let mostLineBytes = 4 << 20
    private static let readBytes = 128 << 10

    private(set) var lines: [Line] = []
    private let start: FilePosition
    /// Where the next window begins.
    private var next: FilePosition
    private let head: Bytes
    /// It begins before `start`, so that the checksum and the lines come from one read.
    private let bytes: Bytes
    /// The offset of `bytes` in the file.
    private let base: Int

    /// Returns nil if the file does not have what was read up to the position.
    ///
    /// - Parameter isFinal: whether a last line counts without its end.
    static func read(_ file: any File, after position: FilePosition, isFinal: Bool = false) throws
        -> FileWindow?
    {
        for count in [readBytes, 8 * readBytes, mostLineBytes + 4] {
            let size = try file.size()
            guard size >= position.offset else { return nil }
            let end = position.offset + min(size - position.offset, count)
            var window: FileWindow
            do throws(FileError) { window = try FileWindow(file, position, upTo: end) } catch {
                if error.code == FileError.shortRead { return nil }
                throw error
            }
            if let known = position.checksum, known != window.checksum(at: position.offset) {
                return nil
            }
            try window.requireUTF8(file.path)
            window.cut(isFinal: isFinal && end == size)
            if window.hasAdvanced || end == size { return window }
        }
        return nil
    }

    private init(_ file: any File, _ position: FilePosition, upTo end: Int) throws(FileError) {
        start = position
        next = position
        base = max(position.offset - FilePosition.checkedBytes, 0)
        bytes = try file.read(count: end - base, at: base)
        head = base == 0 ? bytes : try file.read(count: FilePosition.checkedBytes, at: 0)
    }

    var hasAdvanced: Bool { next.offset > start.offset }

    /// What follows the last whole line.
    var rest: Bytes { bytes.slice(next.offset - base..<bytes.count) }

    var end: FilePosition {
        var end = position(at: next.offset)
        end.isInLongLine = next.isInLongLine
        return end
    }

    func position(at offset: Int) -> FilePosition {
        FilePosition(offset: offset, checksum: checksum(at: offset))
    }

    private func checksum(at offset: Int) -> UInt32 {
        let count = min(offset, FilePosition.checkedBytes)
        return CRC32C.checksum(
            bytes.slice(offset - base - count..<offset - base),
            continuing: CRC32C.checksum(head.slice(0..<count)))
    }

    /// Without a byte-order mark, UTF-16 shows by a NUL beside each of its first letters.
    private func requireUTF8(_ path: String) throws(ConnectError) {
        let first = head.slice(0..<min(head.count, 4)).array
        let nuls = first.map { $0 == 0 }
        guard
            first.starts(with: [0xff, 0xfe]) || first.starts(with: [0xfe, 0xff])
                || first == [0, 0, 0xfe, 0xff] || nuls == [false, true, false, true]
                || nuls == [true, false, true, false]
        else { return }
        throw ConnectError(.failure, "\(path) is UTF-16 or UTF-32; save it as UTF-8")
    }

    private mutating func cut(isFinal: Bool) {
        let feed = UInt8(ascii: "\n")
        let carriageReturn = UInt8(ascii: "\r")
        var first = start.offset - base
        if start.offset == 0, bytes.count >= 3, bytes.slice(0..<3) == Bytes("\u{feff}") {
            first = 3
        }
        var index = first
        while index < bytes.count {
            let byte = bytes[index]
            if byte == feed || byte == carriageReturn {
                // The CR has ended the line, perhaps in an earlier window.
                let followsReturn = byte == feed && index > 0 && bytes[index - 1] == carriageReturn
                if !followsReturn { take(first..<index) }
                next.isInLongLine = false
                first = index + 1
            }
            index += 1
        }
        if first < index, isFinal || next.isInLongLine || index - first > Self.mostLineBytes {
            take(first..<index)
            next.isInLongLine = !isFinal
            first = index
        }
        next.offset = base + first
    }

    private mutating func take(_ range: Range<Int>) {
        if next.isInLongLine { return }
        let isTooLong = range.count > Self.mostLineBytes
        lines.append(
            Line(
                offset: base + range.lowerBound,
                content: bytes.slice(isTooLong ? range.prefix(1024) : range), isTooLong: isTooLong))
    }
}

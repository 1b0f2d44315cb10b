package import ApusPrimitives

/// Reads values that follow one another in a stream, with or without blanks between them.
///
/// It finds the end of a value by counting brackets, and only then reads the value, so the work does not
/// depend on how the stream is cut into pieces. It holds one value and what was appended after it. The
/// limits apply to each value. After an error, every call throws that error again.
package struct JSONSequenceReader: Sendable {
    private enum Position {
        case betweenValues
        case inWord
        case inBrackets
        case inString
        case afterBackslash
    }

    private static let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]

    private let limits: JSONLimits
    private var buffer: [UInt8] = []
    /// Where the current value begins in `buffer`, and in the stream.
    private var start = 0
    private var origin = TextPlace()
    private var scanned = 0
    private var position = Position.betweenValues
    private var depth = 0
    private var failure: JSONError?

    package init(limits: JSONLimits = JSONLimits()) { self.limits = limits }

    package mutating func append(_ bytes: Bytes) {
        if failure != nil { return }
        if start > 0 {
            buffer.removeFirst(start)
            (start, scanned) = (0, scanned - start)
        }
        // The memory is only read, inside the closure.
        unsafe bytes.withUnsafeBytes { unsafe buffer.append(contentsOf: $0) }
    }

    /// The next value, or nil if it has not arrived completely.
    package mutating func next() throws(JSONError) -> JSONValue? {
        if let failure { throw failure }
        return findEnd() ? try readValue() : nil
    }

    /// As `next`, once the stream has ended. Throws if it ended inside a value.
    package mutating func finish() throws(JSONError) -> JSONValue? {
        if let value = try next() { return value }
        scanned = buffer.count
        return start < scanned ? try readValue() : nil
    }

    /// Returns true if the bytes up to `scanned` are a value, or are enough to show what is wrong.
    private mutating func findEnd() -> Bool {
        if origin.offset == 0, scanned == 0 {
            if buffer.starts(with: Self.byteOrderMark) {
                buffer.removeFirst(Self.byteOrderMark.count)
            } else if Self.byteOrderMark.starts(with: buffer) {
                return false
            }
        }
        while scanned < buffer.count {
            let byte = buffer[scanned]
            if position == .inWord, !JSONReader.isInWord(byte) { return true }
            scanned += 1
            if ends(with: byte) || scanned - start > limits.bytes { return true }
        }
        return false
    }

    private mutating func ends(with byte: UInt8) -> Bool {
        switch position {
        case .inWord: return false
        case .afterBackslash: position = .inString
        case .inString:
            if byte == UInt8(ascii: "\\") { position = .afterBackslash }
            if byte == UInt8(ascii: "\"") {
                position = .inBrackets
                return depth == 0
            }
            return byte < 0x20 && !limits.isLenient
        case .betweenValues where JSONReader.isSpace(byte):
            origin.advance(over: byte)
            start = scanned
        case .betweenValues where JSONReader.isInWord(byte): position = .inWord
        case .betweenValues, .inBrackets:
            position = byte == UInt8(ascii: "\"") ? .inString : .inBrackets
            if byte == UInt8(ascii: "{") || byte == UInt8(ascii: "[") { depth += 1 }
            if byte == UInt8(ascii: "}") || byte == UInt8(ascii: "]") { depth -= 1 }
            return position == .inBrackets && (depth <= 0 || depth > limits.depth)
        }
        return false
    }

    private mutating func readValue() throws(JSONError) -> JSONValue {
        // The memory is only read, inside the closure.
        let text = unsafe buffer[start..<scanned].withUnsafeBytes { unsafe Bytes(copying: $0) }
        var reader = JSONReader(text, limits: limits, at: origin)
        (start, position, depth) = (scanned, .betweenValues, 0)
        origin = origin.advanced(over: text)
        do {
            return try reader.document()
        } catch {
            (failure, buffer, start, scanned) = (error, [], 0, 0)
            throw error
        }
    }
}

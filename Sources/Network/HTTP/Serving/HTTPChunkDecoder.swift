internal import ApusPrimitives

/// Takes the content out of a chunked body (RFC 9112, 7.1). It holds no bytes.
///
/// It is strict, so that a proxy before it cannot see the body end elsewhere: every line ends with CRLF, and a
/// size is hexadecimal digits alone. Extensions and trailer fields are skipped.
struct HTTPChunkDecoder {
    enum Step {
        case needsMore
        case content(Range<Int>)
        case end
    }

    private enum Position {
        case size(Int, digits: Int)
        case extensions(size: Int)
        case content(remaining: Int)
        case afterContent
        case trailer(isLineEmpty: Bool)
        /// After a carriage return.
        indirect case lineFeed(then: Position)
        case end
    }

    /// Bytes that may stand between two pieces of content, or after the last.
    private static let framingLimit = 8 << 10
    /// More could overflow.
    private static let digitLimit = 15

    private var position = Position.size(0, digits: 0)
    private var framingBytes = 0

    /// Reads on from `place`, and moves it past what was read.
    mutating func next(in input: [UInt8], at place: inout Int) throws(HTTPRefusal) -> Step {
        while true {
            if case .end = position { return .end }
            guard place < input.count else { return .needsMore }
            if case .content(let remaining) = position {
                let count = min(remaining, input.count - place)
                position =
                    count == remaining ? .afterContent : .content(remaining: remaining - count)
                framingBytes = 0
                place += count
                return .content(place - count..<place)
            }
            framingBytes += 1
            guard framingBytes <= Self.framingLimit, let next = position(after: input[place]) else {
                throw HTTPRefusal(.badRequest, "A chunk of the request's body is malformed.")
            }
            position = next
            place += 1
        }
    }

    private func position(after byte: UInt8) -> Position? {
        let isLineEnd = byte == 0x0d
        let isText = byte >= 0x20 || byte == 0x09
        func endOfSize(_ size: Int) -> Position {
            .lineFeed(then: size == 0 ? .trailer(isLineEmpty: true) : .content(remaining: size))
        }
        switch position {
        case .size(let size, let digits):
            if let digit = byte.hexadecimalValue {
                return digits < Self.digitLimit
                    ? .size(size << 4 | Int(digit), digits: digits + 1) : nil
            }
            if digits == 0 { return nil }
            if isLineEnd { return endOfSize(size) }
            return byte == UInt8(ascii: ";") ? .extensions(size: size) : nil
        case .extensions(let size): return isLineEnd ? endOfSize(size) : isText ? position : nil
        case .afterContent: return isLineEnd ? .lineFeed(then: .size(0, digits: 0)) : nil
        case .trailer(let isLineEmpty):
            if isLineEnd {
                return .lineFeed(then: isLineEmpty ? .end : .trailer(isLineEmpty: true))
            }
            return isText ? .trailer(isLineEmpty: false) : nil
        case .lineFeed(let next): return byte == 0x0a ? next : nil
        case .content, .end: return nil
        }
    }
}

/// Reads the response to one request (RFC 9112), in whatever pieces it comes. The status must be
/// 200 or 201.
///
/// Keeps at most one line and the body. Both are bounded, and so is the head as a whole.
package struct HTTPResponseParser {
    private enum BodyEnd: Equatable {
        case close
        case length(Int)
        case lastChunk
    }

    private enum State: Equatable {
        case status
        /// The fields of a 1xx response, which comes before the real one.
        case interimFields
        case fields(BodyEnd)
        case content(left: Int, isChunk: Bool)
        case chunkSize
        case chunkEnd
        case untilClose
        case done
    }

    /// The most bytes in a row that are not content.
    private static let headLimit = 64 << 10

    private let byteLimit: Int
    private var state = State.status
    private var line: [UInt8] = []
    private var headBytes = 0
    private var body: [UInt8] = []

    package init(byteLimit: Int) { self.byteLimit = byteLimit }

    /// The body, if the end of the connection is what ends it.
    package var bodyAtClose: [UInt8]? { state == .untilClose ? body : nil }

    /// Returns the body once it is complete.
    package mutating func take(_ bytes: [UInt8]) throws(HTTPFailure) -> [UInt8]? {
        var rest = bytes[...]
        while !rest.isEmpty, state != .done {
            switch state {
            case .untilClose:
                try requireRoom(for: rest.count)
                body += rest
                rest = []
            case .content(let left, let isChunk):
                let count = min(left, rest.count)
                body += rest.prefix(count)
                rest.removeFirst(count)
                headBytes = 0
                let after: State = isChunk ? .chunkEnd : .done
                state = count < left ? .content(left: left - count, isChunk: isChunk) : after
            default: try addToLine(rest.removeFirst())
            }
        }
        return state == .done ? body : nil
    }

    private mutating func addToLine(_ byte: UInt8) throws(HTTPFailure) {
        headBytes += 1
        guard headBytes <= Self.headLimit else {
            throw HTTPFailure("the response's head has more than \(Self.headLimit) bytes")
        }
        guard byte == UInt8(ascii: "\n") else { return line.append(byte) }
        if line.last == UInt8(ascii: "\r") { line.removeLast() }
        state = try state(after: String(decoding: line, as: UTF8.self).lowercased())
        line = []
    }

    private func state(after line: String) throws(HTTPFailure) -> State {
        switch state {
        case .status: return try Self.state(afterStatus: line)
        case .interimFields: return line.isEmpty ? .status : .interimFields
        case .fields(let end) where !line.isEmpty: return .fields(try Self.update(end, by: line))
        case .fields(.close): return .untilClose
        case .fields(.length(let count)): return try content(count, isChunk: false)
        case .fields(.lastChunk): return .chunkSize
        case .chunkEnd where line.isEmpty: return .chunkSize
        case .chunkSize:
            let digits = line.prefix { $0 != ";" && !$0.isWhitespace }
            return try content(try Self.length(digits, radix: 16), isChunk: true)
        default: throw HTTPFailure("a chunk of the response is longer than it says")
        }
    }

    private static func state(afterStatus line: String) throws(HTTPFailure) -> State {
        let words = line.split(separator: " ", maxSplits: 2)
        guard words.count >= 2, words[0].hasPrefix("http/1."), let status = Int(words[1]) else {
            throw HTTPFailure("the response is not HTTP/1")
        }
        switch status {
        case 100..<200: return .interimFields
        case 200, 201: return .fields(.close)
        case 300..<400:
            throw HTTPFailure(
                "status \(status): redirects are not followed, use the final address",
                status: status)
        default: throw HTTPFailure("status \(status), expected 200", status: status)
        }
    }

    private static func update(_ end: BodyEnd, by field: String) throws(HTTPFailure) -> BodyEnd {
        let name = field.prefix { $0 != ":" }
        let words = field[name.endIndex...].dropFirst().split(whereSeparator: \.isWhitespace)
        let value = words.joined(separator: " ")
        let declared: BodyEnd
        switch name {
        case "content-length": declared = .length(try length(value[...], radix: 10))
        case "transfer-encoding" where value == "chunked": declared = .lastChunk
        case "transfer-encoding": throw HTTPFailure("the transfer encoding is not 'chunked'")
        default: return end
        }
        guard end == .close || end == declared else {
            throw HTTPFailure("the response declares two different lengths")
        }
        return declared
    }

    private static func length(_ digits: Substring, radix: Int) throws(HTTPFailure) -> Int {
        guard digits.allSatisfy(\.isHexDigit), let count = Int(digits, radix: radix) else {
            throw HTTPFailure("a length in the response is not a number")
        }
        return count
    }

    private func content(_ count: Int, isChunk: Bool) throws(HTTPFailure) -> State {
        try requireRoom(for: count)
        return count == 0 ? .done : .content(left: count, isChunk: isChunk)
    }

    private func requireRoom(for count: Int) throws(HTTPFailure) {
        if count > byteLimit - body.count {
            throw HTTPFailure("the document has more than \(byteLimit) bytes")
        }
    }
}

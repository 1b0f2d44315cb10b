package import ApusPrimitives

/// Reads the response to one request (RFC 9112), in whatever pieces it comes.
///
/// Keeps the head and the body, and both are bounded. A body of known length is copied once, into memory of its size.
package struct HTTPResponseParser: ~Copyable {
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
        case trailer
        case untilClose
        case done
    }

    /// The most bytes in a row that are not content.
    private static let headLimit = 64 << 10
    /// What is kept of the body of a response that is not 2xx.
    private static let errorLimit = 64 << 10

    private let method: String
    private let byteLimit: Int
    private let receive: (@Sendable (Bytes) -> Void)?
    private var state = State.status
    private var line: [UInt8] = []
    private var headBytes = 0
    private var reply = HTTPReply(status: 0)
    private var body = ByteWriter(capacity: 0)
    private var bodyCount = 0
    /// Whether the server has sent 100 Continue.
    private(set) var wantsBody = false
    /// Whether the connection can carry another request, once the reply is complete.
    private(set) var keepsAlive = false

    /// The parameters are those of `HTTPCall`.
    package init(
        method: String = "GET", byteLimit: Int, receive: (@Sendable (Bytes) -> Void)? = nil
    ) {
        self.method = method
        self.byteLimit = byteLimit
        self.receive = receive
    }

    /// Returns the reply when it becomes complete.
    package mutating func take(_ bytes: Bytes) throws(HTTPFailure) -> HTTPReply? {
        if state == .done { return nil }
        var cursor = 0
        while cursor < bytes.count, state != .done {
            switch state {
            case .untilClose:
                try requireRoom(for: bytes.count - cursor)
                keep(bytes.slice(cursor..<bytes.count))
                cursor = bytes.count
            case .content(let left, let isChunk):
                let count = min(left, bytes.count - cursor)
                let after: State = isChunk ? .chunkEnd : .done
                state = count < left ? .content(left: left - count, isChunk: isChunk) : after
                keep(bytes.slice(cursor..<cursor + count))
                cursor += count
            default:
                try addToLine(bytes[cursor])
                cursor += 1
            }
        }
        // Nobody asked for what follows.
        if cursor < bytes.count { keepsAlive = false }
        return state == .done ? finish() : nil
    }

    /// The reply, if the end of the connection completes it. An error's status counts even if the rest is missing.
    ///
    /// - Parameter isOrderly: the peer ended the stream. After any other end a body may be cut short.
    package mutating func takeClose(isOrderly: Bool) -> HTTPReply? {
        let isWhole = state == .trailer || state == .untilClose && isOrderly
        guard state != .done, isWhole || reply.status >= 300 else { return nil }
        (state, keepsAlive) = (.done, false)
        return finish()
    }

    private mutating func finish() -> HTTPReply {
        var complete = reply
        complete.body = exchange(&body, with: ByteWriter(capacity: 0)).finish()
        return complete
    }

    // MARK: The body

    private mutating func keep(_ content: Bytes) {
        headBytes = 0
        defer { bodyCount += content.count }
        if reply.isSuccess {
            if let receive { receive(content) } else { body.write(raw: content) }
            return
        }
        body.write(raw: content.slice(0..<min(content.count, Self.errorLimit - bodyCount)))
        if body.count == Self.errorLimit { (state, keepsAlive) = (.done, false) }
    }

    private func requireRoom(for count: Int) throws(HTTPFailure) {
        if reply.isSuccess, count > byteLimit - bodyCount {
            throw HTTPFailure("the document has more than \(byteLimit) bytes", cause: .tooLarge)
        }
    }

    private mutating func beginBody(_ end: BodyEnd) throws(HTTPFailure) -> State {
        let words = (reply.fields["connection"] ?? "").lowercased().split { !$0.isLetter }
        if words.contains("close") { keepsAlive = false }
        let isTunnel = method == "CONNECT" && reply.isSuccess
        if method == "HEAD" || isTunnel || reply.status == 204 || reply.status == 304 {
            return .done
        }
        switch end {
        case .close: return .untilClose
        case .lastChunk: return .chunkSize
        case .length(let count):
            try requireRoom(for: count)
            if reply.isSuccess, receive == nil { body = ByteWriter(expecting: min(count, 1 << 30)) }
            return count == 0 ? .done : .content(left: count, isChunk: false)
        }
    }

    // MARK: Lines

    private mutating func addToLine(_ byte: UInt8) throws(HTTPFailure) {
        headBytes += 1
        guard headBytes <= Self.headLimit else {
            throw HTTPFailure("the response's head has more than \(Self.headLimit) bytes")
        }
        guard byte == UInt8(ascii: "\n") else { return line.append(byte) }
        if line.last == UInt8(ascii: "\r") { line.removeLast() }
        state = try read(String(decoding: exchange(&line, with: []), as: UTF8.self))
    }

    /// Returns the state after the line.
    private mutating func read(_ line: String) throws(HTTPFailure) -> State {
        switch state {
        case .status: return try readStatus(line)
        case .interimFields: return line.isEmpty ? .status : .interimFields
        case .fields(let end) where line.isEmpty: return try beginBody(end)
        case .fields(let end): return .fields(try readField(line, after: end))
        case .chunkEnd where line.isEmpty: return .chunkSize
        case .chunkSize:
            let count = try Self.length(line.prefix { $0 != ";" && !$0.isWhitespace }, radix: 16)
            try requireRoom(for: count)
            return count == 0 ? .trailer : .content(left: count, isChunk: true)
        case .trailer: return line.isEmpty ? .done : .trailer
        default: throw HTTPFailure("a chunk of the response is longer than it says")
        }
    }

    private mutating func readStatus(_ line: String) throws(HTTPFailure) -> State {
        let words = line.lowercased().split(separator: " ", maxSplits: 2)
        guard words.count >= 2, words[0].hasPrefix("http/1."), let status = Int(words[1]),
            (100...999).contains(status)
        else { throw HTTPFailure("the response is not HTTP/1") }
        if status == 100 { wantsBody = true }
        if status < 200 { return .interimFields }
        reply.status = status
        keepsAlive = words[0] != "http/1.0"
        return .fields(.close)
    }

    private mutating func readField(_ line: String, after end: BodyEnd) throws(HTTPFailure)
        -> BodyEnd
    {
        let written = line.prefix { $0 != ":" }
        let words = line[written.endIndex...].dropFirst().split(whereSeparator: \.isWhitespace)
        let (name, value) = (written.lowercased(), words.joined(separator: " "))
        reply.fields[name] = reply.fields[name].map { "\($0), \(value)" } ?? value
        let declared: BodyEnd
        switch name {
        case "content-length": declared = .length(try Self.length(value[...], radix: 10))
        case "transfer-encoding" where value.lowercased() == "chunked": declared = .lastChunk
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
}

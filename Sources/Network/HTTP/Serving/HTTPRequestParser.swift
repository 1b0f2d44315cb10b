package import ApusPrimitives

/// Takes requests out of a byte stream (HTTP/1.0 and 1.1, RFC 9112): whole, or a head and then its body.
///
/// Holds at most one request and what one read brought after it. After a refusal nothing more can be
/// read from the stream: where the next request would begin is not known.
package struct HTTPRequestParser {
    package enum Step: Equatable {
        case needsMore
        case request(HTTPRequest)
        case refused(HTTPRefusal)
    }

    enum Piece {
        case needsMore
        case content(Bytes)
        case end
    }

    private enum Body {
        case counted(remaining: Int)
        case chunked(HTTPChunkDecoder)
    }

    package static let usualHeadLimit = 8 << 10

    private let headLimit: Int
    private let bodyLimit: Int
    private var buffer: [UInt8] = []
    /// What lies before this in `buffer` has been read.
    private var start = 0
    /// How many bytes from `start` on have been searched for the end of the head.
    private var scanned = 0
    /// Nil between requests.
    private var body: Body?
    private var collected: [UInt8] = []
    /// For `next`: the request whose body is being collected.
    private var begun: HTTPRequest?

    /// - Parameters:
    ///   - bodyLimit: a request with a longer body is refused, unless the body is read in pieces.
    ///   - headLimit: bytes that the request line and the header fields may take in all.
    package init(bodyLimit: Int = 0, headLimit: Int = usualHeadLimit) {
        self.bodyLimit = bodyLimit
        self.headLimit = headLimit
    }

    /// Whether a request has begun that is not complete.
    package var isAmidRequest: Bool { hasInput || isAmidBody }
    var isAmidBody: Bool { body != nil }
    /// Whether it holds bytes that have not been read.
    var hasInput: Bool { start < buffer.count }

    package mutating func append(_ bytes: Bytes) {
        buffer.removeFirst(exchange(&start, with: 0))
        unsafe bytes.withUnsafeBytes { unsafe buffer.append(contentsOf: $0) }
    }

    /// The next request with all of its body.
    package mutating func next() -> Step {
        do throws(HTTPRefusal) {
            if begun == nil { begun = try readHead() }
            guard var request = begun, let body = try readBody() else { return .needsMore }
            (request.body, begun) = (body, nil)
            return .request(request)
        } catch {
            return .refused(error)
        }
    }

    /// An idle connection holds no memory.
    private mutating func dropBufferIfRead() {
        if !hasInput { (buffer, start) = ([], 0) }
    }

    private func bytes(_ range: Range<Int>) -> Bytes {
        unsafe buffer[range].withUnsafeBytes { unsafe Bytes(copying: $0) }
    }

    // MARK: The head

    /// Nil if it has not arrived completely.
    ///
    /// - Precondition: the body of the request before has been read.
    mutating func readHead() throws(HTTPRefusal) -> HTTPRequest? {
        precondition(body == nil, "a head was read inside a body")
        defer { dropBufferIfRead() }
        // Some clients end a request with a line break too many.
        while scanned == 0, hasInput, buffer[start] == 0x0d || buffer[start] == 0x0a { start += 1 }
        let isComplete = try findEndOfHead()
        guard scanned <= headLimit else {
            throw HTTPRefusal(
                .headTooLarge, "The request's head is longer than \(headLimit) bytes.")
        }
        guard isComplete else { return nil }
        let request = try HTTPRequest(head: bytes(start..<start + scanned))
        start += exchange(&scanned, with: 0)
        if request.bodyLength != 0 {
            body =
                request.bodyLength.map { .counted(remaining: $0) } ?? .chunked(HTTPChunkDecoder())
        }
        return request
    }

    /// Returns true once `scanned` is past the empty line. Lines may end with a line feed alone.
    private mutating func findEndOfHead() throws(HTTPRefusal) -> Bool {
        var place = start + scanned
        defer { scanned = place - start }
        while place < buffer.count {
            let byte = buffer[place]
            place += 1
            if byte >= 0x20 || byte == 0x09 || byte == 0x0d { continue }
            // TLS, or a Kafka client that has the wrong port, is refused at once so that it does not wait.
            guard byte == 0x0a else {
                throw HTTPRefusal(.badRequest, "This is not HTTP: a control byte was found.")
            }
            var before = place - 2
            if before >= start, buffer[before] == 0x0d { before -= 1 }
            if before >= start, buffer[before] == 0x0a { return true }
        }
        return false
    }

    // MARK: The body

    /// All of the body, or nil if it has not arrived completely.
    mutating func readBody() throws(HTTPRefusal) -> Bytes? {
        if case .chunked? = body, bodyLimit == 0 {
            throw HTTPRefusal(.notImplemented, "Transfer-Encoding is not supported.")
        }
        while true {
            var announced = 0
            if case .counted(let remaining)? = body { announced = remaining }
            guard announced <= bodyLimit - collected.count else {
                throw HTTPRefusal.bodyTooLong(limit: bodyLimit)
            }
            switch try readPiece() {
            case .needsMore: return nil
            case .end: return collected.isEmpty ? .empty : Bytes(exchange(&collected, with: []))
            case .content(let piece):
                if collected.isEmpty, piece.count == announced { return piece }
                unsafe piece.withUnsafeBytes { unsafe collected.append(contentsOf: $0) }
            }
        }
    }

    /// What has arrived of the body since the last call. No limit applies.
    mutating func readPiece() throws(HTTPRefusal) -> Piece {
        defer { dropBufferIfRead() }
        switch body {
        case nil: return .end
        case .counted(let remaining)?:
            let count = min(remaining, buffer.count - start)
            if count == 0 { return .needsMore }
            body = count == remaining ? nil : .counted(remaining: remaining - count)
            start += count
            return .content(bytes(start - count..<start))
        case .chunked(var decoder)?:
            let step = try decoder.next(in: buffer, at: &start)
            body = .chunked(decoder)
            switch step {
            case .needsMore: return .needsMore
            case .content(let range): return .content(bytes(range))
            case .end:
                body = nil
                return .end
            }
        }
    }
}

extension HTTPRefusal {
    package static func bodyTooLong(limit: Int) -> HTTPRefusal {
        HTTPRefusal(.contentTooLarge, "The request's body is longer than \(limit) bytes.")
    }
}

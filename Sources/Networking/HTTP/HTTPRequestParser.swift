package import ApusPrimitives

/// Takes requests out of a byte stream (HTTP/1.0 and 1.1, RFC 9112).
///
/// Holds at most one request and what one read brought after it. After a refusal nothing more can be
/// read from the stream: where the next request would begin is not known.
package struct HTTPRequestParser {
    package enum Step: Equatable {
        case needsMore
        case request(HTTPRequest)
        case refused(HTTPRefusal)
    }

    /// Bytes that the request line and the header fields may take in all.
    static let headLimit = 8 << 10

    private var buffer: [UInt8] = []
    /// Up to here the end of the head has been looked for.
    private var scanned = 0
    /// A request whose head has been read, and the length of its body.
    private var begun: (request: HTTPRequest, bodyLength: Int)?
    private let bodyLimit: Int

    /// - Parameter bodyLimit: a request with a longer body is refused.
    package init(bodyLimit: Int = 0) { self.bodyLimit = bodyLimit }

    /// Whether a request has begun that is not complete.
    package var isAmidRequest: Bool { !buffer.isEmpty || begun != nil }

    package mutating func append(_ bytes: Bytes) {
        unsafe bytes.withUnsafeBytes { unsafe buffer.append(contentsOf: $0) }
    }

    private static func isForbidden(_ byte: UInt8) -> Bool {
        byte < 0x20 && byte != 0x09 && byte != 0x0a && byte != 0x0d
    }

    package mutating func next() -> Step {
        do throws(HTTPRefusal) {
            if begun == nil { try readHead() }
        } catch {
            return .refused(error)
        }
        guard case (var request, let length)? = begun, buffer.count >= length else {
            return .needsMore
        }
        request.body = Bytes(Array(buffer[..<length]))
        buffer.removeFirst(length)
        begun = nil
        return .request(request)
    }

    private mutating func readHead() throws(HTTPRefusal) {
        skipEmptyLines()
        let end = try endOfHead()
        if end ?? buffer.count > Self.headLimit { throw Self.tooLong }
        guard let end else { return }
        let head = try HTTPHead(buffer[..<end])
        begun = (try head.request(), try head.bodyLength(limit: bodyLimit))
        buffer.removeFirst(end)
        scanned = 0
    }

    private static let tooLong = HTTPRefusal(
        .headTooLarge, "The request's head is longer than \(headLimit) bytes.")

    /// Some clients end a request with a line break too many.
    private mutating func skipEmptyLines() {
        guard scanned == 0 else { return }
        let count = buffer.prefix { $0 == 0x0d || $0 == 0x0a }.count
        if count > 0 { buffer.removeFirst(count) }
    }

    /// Behind the empty line, wherever lines end with a line feed alone, too.
    private mutating func endOfHead() throws(HTTPRefusal) -> Int? {
        while scanned < buffer.count {
            defer { scanned += 1 }
            // TLS, or a Kafka client that has the wrong port: refused at once, lest it wait.
            if Self.isForbidden(buffer[scanned]) {
                throw HTTPRefusal(.badRequest, "This is not HTTP: a control byte was found.")
            }
            guard buffer[scanned] == 0x0a else { continue }
            var before = scanned - 1
            if before >= 0, buffer[before] == 0x0d { before -= 1 }
            if before >= 0, buffer[before] == 0x0a { return scanned + 1 }
        }
        return nil
    }
}

/// The lines of a request's head.
private struct HTTPHead {
    private typealias Line = ArraySlice<UInt8>
    private var requestLine: [String]
    private var fields: [(name: String, value: String)] = []

    init(_ bytes: ArraySlice<UInt8>) throws(HTTPRefusal) {
        var lines = bytes.split(separator: 0x0a, omittingEmptySubsequences: false).map { line in
            line.last == 0x0d ? line.dropLast() : line
        }
        if lines.contains(where: { $0.contains(0x0d) }) {
            throw HTTPRefusal(.badRequest, "A line contains a carriage return.")
        }
        guard String(decoding: bytes, as: UTF8.self).isStreamSafe else {
            throw HTTPRefusal(.badRequest, "Too many combining marks follow one another.")
        }
        let first = lines.removeFirst()
        requestLine = first.split(separator: 0x20, omittingEmptySubsequences: false).map {
            String(decoding: $0, as: UTF8.self)
        }
        for line in lines where !line.isEmpty { fields.append(try Self.field(line)) }
    }

    private static func field(_ line: Line) throws(HTTPRefusal) -> (name: String, value: String) {
        guard let colon = line.firstIndex(of: 0x3a), colon > line.startIndex,
            line[..<colon].allSatisfy(isTokenByte)
        else {
            throw HTTPRefusal(.badRequest, "A header field is not of the form name: value.")
        }
        let blanks: [UInt8] = [0x20, 0x09]
        var value = line[(colon + 1)...].drop { blanks.contains($0) }
        while let last = value.last, blanks.contains(last) { value.removeLast() }
        return (
            String(decoding: line[..<colon], as: UTF8.self).lowercased(),
            String(decoding: value, as: UTF8.self)
        )
    }

    private static func isTokenByte(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x30...0x39, 0x41...0x5a, 0x61...0x7a: true
        default: Array("!#$%&'*+-.^_`|~".utf8).contains(byte)
        }
    }

    private func values(_ name: String) -> [String] {
        fields.filter { $0.name == name }.map(\.value)
    }

    func request() throws(HTTPRefusal) -> HTTPRequest {
        guard requestLine.count == 3, !requestLine[0].isEmpty,
            requestLine[0].utf8.allSatisfy(Self.isTokenByte)
        else {
            throw HTTPRefusal(
                .badRequest, "The request line is not of the form METHOD target HTTP/1.1.")
        }
        let isModern = try isModern(requestLine[2])
        let hosts = values("host").count
        if hosts > 1 || isModern && hosts == 0 {
            throw HTTPRefusal(.badRequest, "There are \(hosts) Host fields, 1 is expected.")
        }
        let options = values("connection").joined(separator: ",").lowercased()
            .split { $0 == "," || $0 == " " || $0 == "\t" }.map(String.init)
        return HTTPRequest(
            method: requestLine[0], path: try path(requestLine[1]), isModern: isModern,
            keepsAlive: isModern ? !options.contains("close") : options.contains("keep-alive"),
            fields: Dictionary(fields.map { ($0.name, $0.value) }) { $0 + "," + $1 })
    }

    private func isModern(_ version: String) throws(HTTPRefusal) -> Bool {
        let digits = Array(version.utf8)
        guard version.hasPrefix("HTTP/"), digits.count == 8, digits[6] == 0x2e,
            [5, 7].allSatisfy({ (0x30...0x39).contains(digits[$0]) })
        else {
            throw HTTPRefusal(.badRequest, "The request line does not end with HTTP/1.1.")
        }
        guard digits[5] == 0x31 else {
            throw HTTPRefusal(.versionNotSupported, "Only HTTP/1.0 and HTTP/1.1 are supported.")
        }
        return digits[7] > 0x30
    }

    func bodyLength(limit: Int) throws(HTTPRefusal) -> Int {
        if !values("transfer-encoding").isEmpty {
            throw HTTPRefusal(.notImplemented, "Transfer-Encoding is not supported.")
        }
        let lengths = Set(values("content-length"))
        guard let text = lengths.first else { return 0 }
        guard lengths.count == 1, !text.isEmpty,
            text.utf8.allSatisfy({ (0x30...0x39).contains($0) })
        else {
            throw HTTPRefusal(.badRequest, "Content-Length is not one number.")
        }
        guard let length = Int(text), length <= limit else {
            throw HTTPRefusal(.contentTooLarge, "The request's body is longer than \(limit) bytes.")
        }
        return length
    }

    /// The path of a target in either form that a server has to take (RFC 9112, 3.2).
    private func path(_ target: String) throws(HTTPRefusal) -> String {
        var rest = target[...]
        if rest.lowercased().hasPrefix("http://") {
            rest = rest.dropFirst(7).drop { $0 != "/" && $0 != "?" }
            if !rest.hasPrefix("/") { rest = "/" + rest }
        }
        guard rest.hasPrefix("/") else {
            throw HTTPRefusal(.badRequest, "The request's target is not a path.")
        }
        return String(rest.prefix { $0 != "?" })
    }
}

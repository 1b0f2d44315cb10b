internal import ApusPrimitives

extension HTTPRequest {
    /// Reads the request line and the header fields.
    ///
    /// A proxy before this server must not be able to find another end of the request. So a head that states the
    /// body's length in two ways is refused, and one with a line that lacks its carriage return is the last of its
    /// connection.
    ///
    /// - Parameter head: up to and including the empty line.
    init(head: Bytes) throws(HTTPRefusal) {
        var lines = HeadLines(head)
        try self.init(requestLine: try lines.next())
        var hostCount = 0
        while case let line = try lines.next(), !line.isEmpty {
            let (name, value) = try Self.field(line)
            if name == "host" { hostCount += 1 }
            if fields[name]?.append("," + value) == nil { fields[name] = value }
        }
        guard lines.isASCII || String(decoding: head.array, as: UTF8.self).isStreamSafe else {
            throw HTTPRefusal(.badRequest, "Too many combining marks follow one another.")
        }
        if hostCount > 1 || isModern && hostCount == 0 {
            throw HTTPRefusal(.badRequest, "There are \(hostCount) Host fields, 1 is expected.")
        }
        let options = fields["connection"].map { Self.words($0.lowercased()) } ?? []
        keepsAlive =
            !lines.hasBareLineFeed && !options.contains("close")
            && (isModern || options.contains("keep-alive"))
        bodyLength = try announcedLength()
    }

    private init(requestLine line: Bytes) throws(HTTPRefusal) {
        let methodEnd = line.end { $0.isInToken }
        let targetEnd = line.end(from: methodEnd + 1) { $0 > 0x20 }
        guard methodEnd > 0, targetEnd < line.count, line[methodEnd] == 0x20,
            line[targetEnd] == 0x20, targetEnd > methodEnd + 1
        else {
            throw HTTPRefusal(
                .badRequest, "The request line is not of the form METHOD target HTTP/1.1.")
        }
        let isModern = try Self.isModern(line.slice(targetEnd + 1..<line.count))
        let target = line.slice(methodEnd + 1..<targetEnd)
        let pathEnd = target.end { $0 != UInt8(ascii: "?") }
        self.init(
            method: line.string(0..<methodEnd), path: try Self.path(target.slice(0..<pathEnd)),
            query: HTTPQuery(target.string(min(pathEnd + 1, target.count)..<target.count)),
            isModern: isModern, keepsAlive: false)
    }

    private static func isModern(_ version: Bytes) throws(HTTPRefusal) -> Bool {
        guard version.count == 8, version.string(0..<5) == "HTTP/", version[6] == 0x2e,
            version[5].isDigit, version[7].isDigit
        else {
            throw HTTPRefusal(.badRequest, "The request line does not end with HTTP/1.1.")
        }
        guard version[5] == 0x31 else {
            throw HTTPRefusal(.versionNotSupported, "Only HTTP/1.0 and HTTP/1.1 are supported.")
        }
        return version[7] > 0x30
    }

    /// The path of a target in either form that a server has to take (RFC 9112, 3.2).
    private static func path(_ target: Bytes) throws(HTTPRefusal) -> String {
        let slash = UInt8(ascii: "/")
        if !target.isEmpty, target[0] == slash { return target.string(0..<target.count) }
        let beginning = target.string(0..<min(target.count, 8)).lowercased()
        guard let scheme = ["http://", "https://"].first(where: { beginning.hasPrefix($0) }) else {
            throw HTTPRefusal(.badRequest, "The request's target is not a path.")
        }
        let start = target.end(from: scheme.utf8.count) { $0 != slash }
        return start < target.count ? target.string(start..<target.count) : "/"
    }

    private static func field(_ line: Bytes) throws(HTTPRefusal) -> (name: String, value: String) {
        let colon = line.end { $0.isInToken }
        guard colon > 0, colon < line.count, line[colon] == UInt8(ascii: ":") else {
            throw HTTPRefusal(.badRequest, "A header field is not of the form name: value.")
        }
        let start = line.end(from: colon + 1) { $0.isBlank }
        var end = line.count
        while end > start, line[end - 1].isBlank { end -= 1 }
        // `lowercased` looks up each character's properties. The name is ASCII, and fills the buffer exactly.
        let name = unsafe String(unsafeUninitializedCapacity: colon) { room in
            for index in 0..<colon {
                let byte = line[index]
                unsafe room[index] = byte &- 0x41 < 26 ? byte | 0x20 : byte
            }
            return colon
        }
        return (name, line.string(start..<end))
    }

    private static func words(_ list: String) -> [Substring] {
        list.utf8.split { $0 == UInt8(ascii: ",") || $0.isBlank }.map { Substring($0) }
    }

    /// Nil for chunks. A length that is too large for an `Int` counts as the largest.
    private func announcedLength() throws(HTTPRefusal) -> Int? {
        let text = fields["content-length"]
        if let coding = fields["transfer-encoding"] {
            guard text == nil, isModern else {
                throw HTTPRefusal(
                    .badRequest, "Transfer-Encoding needs HTTP/1.1, and excludes Content-Length.")
            }
            guard coding.utf8.map({ $0 | 0x20 }).elementsEqual("chunked".utf8) else {
                throw HTTPRefusal(.notImplemented, "The only Transfer-Encoding is chunked.")
            }
            return nil
        }
        guard let text else { return 0 }
        let lengths = text.utf8.split(
            separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
        guard let first = lengths.first, !first.isEmpty, first.allSatisfy(\.isDigit),
            lengths.allSatisfy({ $0.elementsEqual(first) })
        else { throw HTTPRefusal(.badRequest, "Content-Length is not one number.") }
        return Int(Substring(first)) ?? .max
    }
}

/// The lines of a head, without their ends.
private struct HeadLines {
    private let head: Bytes
    private var start = 0
    private(set) var hasBareLineFeed = false
    private(set) var isASCII = true

    init(_ head: Bytes) { self.head = head }

    mutating func next() throws(HTTPRefusal) -> Bytes {
        var bits: UInt8 = 0
        let end = head.end(from: start) { byte in
            bits |= byte
            return byte != 0x0d && byte != 0x0a
        }
        if bits >= 0x80 { isASCII = false }
        let hasReturn = end < head.count && head[end] == 0x0d
        let lineFeed = hasReturn ? end + 1 : end
        guard lineFeed < head.count, head[lineFeed] == 0x0a else {
            throw HTTPRefusal(.badRequest, "A line contains a carriage return.")
        }
        if !hasReturn { hasBareLineFeed = true }
        return head.slice(exchange(&start, with: lineFeed + 1)..<end)
    }
}

extension Bytes {
    /// The first index from `start` on whose byte is not wanted; at least `count` if there is none.
    fileprivate func end(from start: Int = 0, while isWanted: (UInt8) -> Bool) -> Int {
        var index = start
        while index < count, isWanted(self[index]) { index += 1 }
        return index
    }

    /// What is not UTF-8 is replaced.
    fileprivate func string(_ range: Range<Int>) -> String {
        unsafe slice(range).withUnsafeBytes { unsafe String(decoding: $0, as: UTF8.self) }
    }
}

extension UInt8 {
    fileprivate var isDigit: Bool { self &- 0x30 < 10 }
    fileprivate var isBlank: Bool { self == 0x20 || self == 0x09 }

    fileprivate var isInToken: Bool {
        (self | 0x20) &- 0x61 < 26 || isDigit || self == 0x2d
            || "!#$%&'*+.^_`|~".utf8.contains(self)
    }
}

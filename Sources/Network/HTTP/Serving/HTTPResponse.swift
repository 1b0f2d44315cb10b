internal import ApusNetworking
package import ApusPrimitives

/// A response body that is produced piece by piece, so that a long one is never in memory as a whole.
package protocol HTTPBodyStream: Sendable {
    var isAtEnd: Bool { get }
    /// About `limit` bytes; fewer only at the end.
    mutating func nextPiece(limit: Int) -> Bytes
}

/// The response to one HTTP request. The body is not sent in response to HEAD.
package struct HTTPResponse: Sendable {
    /// What the head says about the length of the body.
    package enum Length: Sendable {
        case known(Int)
        case chunked
        /// The body ends with the connection, or is left out.
        case unknown
    }

    package var status: HTTPStatus
    package var contentType: String
    package var body: Bytes
    /// Takes the place of `body`.
    package var stream: (any HTTPBodyStream)?
    /// For a response to HEAD whose body was not produced.
    package var omitsLength = false
    /// Further lines of the form "Name: value". Nothing from a request belongs in them.
    package var fields: [String] = []

    package init(_ status: HTTPStatus, contentType: String, body: Bytes = .empty) {
        self.status = status
        self.contentType = contentType
        self.body = body
    }

    /// - Parameter date: from `HTTPDate`.
    package func head(_ length: Length, keepsAlive: Bool, date: String) -> Bytes {
        var text = ""
        text.reserveCapacity(256)
        text += "HTTP/1.1 \(status.rawValue) \(status.phrase)\r\n"
        text += "Date: \(date)\r\n"
        if status != .noContent { text += "Content-Type: \(contentType)\r\n" }
        switch length {
        case .known(let count): text += "Content-Length: \(count)\r\n"
        case .chunked: text += "Transfer-Encoding: chunked\r\n"
        case .unknown: break
        }
        for field in fields { text += field + "\r\n" }
        text += "Cache-Control: no-store\r\n"
        // Sent in both cases, because HTTP/1.0 and HTTP/1.1 have opposite defaults.
        text += "Connection: \(keepsAlive ? "keep-alive" : "close")\r\n\r\n"
        return Bytes(text)
    }
}

/// Pieces of a body whose length nobody knows beforehand (RFC 9112, 7.1).
enum HTTPChunk {
    static let end = Bytes("0\r\n\r\n")

    /// Nothing for no content: an empty piece would be the last one.
    static func pieces(_ content: Bytes) -> [Payload] {
        if content.isEmpty { return [] }
        return [
            .bytes(Bytes(String(content.count, radix: 16) + "\r\n")), .bytes(content),
            .bytes(Bytes("\r\n")),
        ]
    }
}

/// The time as a Date field has it: "Sun, 06 Nov 1994 08:49:37 GMT".
struct HTTPDate {
    private static let days = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"]
    private static let months = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]

    /// The end of the year 9999.
    private static let last: Int64 = 253_402_300_799

    private var latest: (second: Int64, text: String)?

    /// As `HTTPDate.text`, but computed once a second.
    mutating func text(at time: Timestamp) -> String {
        let second = time.rawValue / 1000
        if let latest, latest.second == second { return latest.text }
        let text = Self.text(time)
        latest = (second, text)
        return text
    }

    /// Times before 1970 are shown as 1970.
    static func text(_ time: Timestamp) -> String {
        let seconds = min(max(time.rawValue, 0) / 1000, last)
        let (days, rest) = (seconds / 86_400, seconds % 86_400)
        let (year, month, day) = UTCTime.date(days)
        let clock = [rest / 3600, rest / 60 % 60, rest % 60].map(two).joined(separator: ":")
        let weekday = Self.days[Int(days % 7)]
        return "\(weekday), \(two(day)) \(months[Int(month) - 1]) \(year) \(clock) GMT"
    }

    private static func two(_ number: Int64) -> String { number < 10 ? "0\(number)" : "\(number)" }
}

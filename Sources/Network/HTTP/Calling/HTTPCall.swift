internal import ApusNetworking
package import ApusPrimitives

/// A request for `HTTPClient` to send. It may hold credentials, so it does not print.
package struct HTTPCall: Sendable, Unprintable {
    package var method: String
    package var address: HTTPAddress
    /// The client adds Host, User-Agent, Accept-Encoding, Content-Length, Expect and Connection.
    package var fields: [(name: String, value: String)]
    /// Sent without a copy. Pieces of files are read as the socket takes them.
    package var body: [Payload]
    /// The most bytes in the body of a 2xx response. Any other body is cut at 64 KiB.
    package var byteLimit: Int
    /// Gets the body of a 2xx response piece by piece, on the client's loop. The reply's body is then empty.
    package var receive: (@Sendable (Bytes) -> Void)?
    /// For everything, from waiting for a connection to the last byte. nil: only silence ends the call.
    package var timeoutMilliseconds: Int64?
    /// Whether it may be sent again if a kept connection turns out to be closed. By default all but POST and PATCH may.
    package var isRepeatable: Bool

    package init(
        _ method: String, _ address: HTTPAddress, fields: [(name: String, value: String)] = [],
        body: [Payload] = [], byteLimit: Int
    ) {
        self.method = method
        self.address = address
        self.fields = fields
        self.body = body
        self.byteLimit = byteLimit
        isRepeatable = method != "POST" && method != "PATCH"
    }

    var bodyCount: Int { body.reduce(0) { $0 + $1.count } }

    /// A server that refuses a long body may reset the connection before its response has been read. So the body waits
    /// for 100 Continue.
    var asksBeforeBody: Bool { bodyCount > 256 << 10 }

    /// Why it cannot be written as HTTP. A line break in a value would start a field of its own.
    var flaw: String? {
        func isToken(_ text: String) -> Bool {
            !text.isEmpty && text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7f && $0 != 0x3a }
        }
        guard isToken(method), fields.allSatisfy({ isToken($0.name) }) else {
            return "the method or the name of a header is not a single word"
        }
        let bad = fields.first { $0.value.utf8.contains { $0 < 0x20 && $0 != 9 || $0 == 0x7f } }
        return bad.map { "the header \($0.name) holds a line break or another control character" }
    }

    func head(keepsAlive: Bool) -> Bytes {
        var text = "\(method) \(address.target) HTTP/1.1\r\nHost: \(address.authority)\r\n"
        text += "User-Agent: apus\r\nAccept-Encoding: identity\r\n"
        for field in fields { text += "\(field.name): \(field.value)\r\n" }
        if bodyCount > 0 || ["POST", "PUT", "PATCH"].contains(method) {
            text += "Content-Length: \(bodyCount)\r\n"
        }
        if asksBeforeBody { text += "Expect: 100-continue\r\n" }
        if !keepsAlive { text += "Connection: close\r\n" }
        return Bytes(text + "\r\n")
    }
}

/// What a server answered, whatever the status.
package struct HTTPReply: Sendable, Equatable {
    package var status: Int
    /// By name in lower case. The values of a repeated field are joined by commas.
    package var fields: [String: String]
    package var body: Bytes

    package init(status: Int, fields: [String: String] = [:], body: Bytes = .empty) {
        self.status = status
        self.fields = fields
        self.body = body
    }

    package var isSuccess: Bool { (200..<300).contains(status) }
}

/// Why a call has no reply, or a document was not fetched, as a sentence for the operator.
package struct HTTPFailure: Error, Sendable, CustomStringConvertible {
    package enum Cause: Sendable {
        /// No connection, a broken one, or a silent one.
        case connection
        /// The address, the request or the response is not what it should be.
        case content
        /// The body has more bytes than the call allows.
        case tooLarge
        case clientClosed
    }

    package let description: String
    package let cause: Cause
    /// The response's status, if that is the reason.
    let status: Int?

    init(_ description: String, cause: Cause = .content, status: Int? = nil) {
        self.description = description
        self.cause = cause
        self.status = status
    }

    /// False if the server has refused the request itself, so that asking again is useless.
    package var mayPass: Bool { status.map { $0 >= 500 || $0 == 408 || $0 == 429 } ?? true }
}

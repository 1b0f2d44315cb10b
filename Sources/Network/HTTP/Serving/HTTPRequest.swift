package import ApusPrimitives

/// What a client asked for.
package struct HTTPRequest: Sendable, Equatable {
    package var method: String
    /// Without scheme, host and query, and not decoded.
    package var path: String
    package var query = HTTPQuery("")
    /// HTTP/1.1 and later minor versions: the client reads chunks.
    package var isModern: Bool
    /// Whether the client wants to go on with the connection after the answer.
    package var keepsAlive: Bool
    /// By name in lower case. The values of a repeated field are joined by commas.
    package var fields: [String: String] = [:]
    /// What the head announces; nil if the body comes in chunks.
    package var bodyLength: Int? = 0
    package var body = Bytes.empty

    /// The parts of the path, each decoded after the path was split. A slash at the end is ignored.
    /// Nil if an escape is malformed, or the result is not UTF-8.
    package var segments: [String]? {
        var parts = path.utf8.dropFirst().split(separator: 0x2f, omittingEmptySubsequences: false)
        if parts.last?.isEmpty == true { parts.removeLast() }
        let decoded = parts.compactMap { HTTPQuery.decode(Substring($0)) }
        return decoded.count == parts.count ? decoded : nil
    }

    /// Whether the client waits for "100 Continue" before it sends the body.
    var expectsContinue: Bool {
        isModern && bodyLength != 0 && fields["expect"]?.lowercased() == "100-continue"
    }

    /// Host in lower case, without brackets and port.
    package var hostName: String {
        let host = (fields["host"] ?? "").utf8
        let isBracketed = host.first == UInt8(ascii: "[")
        let end = UInt8(ascii: isBracketed ? "]" : ":")
        return String(Substring(host.dropFirst(isBracketed ? 1 : 0).prefix { $0 != end }))
            .lowercased()
    }

    /// Whether Host is `localhost`, a numeric address, or one of `names`. Another site can point its own
    /// name at this machine (DNS rebinding), but not a number.
    package func hasSafeHost(allowing names: [String]) -> Bool {
        let name = hostName
        return name == "localhost" || name == "127.0.0.1" || NumericAddress.bytes(of: name) != nil
            || names.contains { $0.lowercased() == name }
    }

    /// Whether Origin says that a page of this very server sent the request.
    package var isFromOwnOrigin: Bool {
        let (origin, host) = (fields["origin"], fields["host"]?.lowercased() ?? "")
        return origin == "http://\(host)" || origin == "https://\(host)"
    }
}

package enum HTTPStatus: Int, Sendable {
    case ok = 200
    case created = 201
    case accepted = 202
    case noContent = 204
    case partialContent = 206
    case badRequest = 400
    case unauthorized = 401
    case forbidden = 403
    case notFound = 404
    case methodNotAllowed = 405
    case notAcceptable = 406
    case requestTimeout = 408
    case conflict = 409
    case gone = 410
    case preconditionFailed = 412
    case contentTooLarge = 413
    case unsupportedMediaType = 415
    case rangeNotSatisfiable = 416
    case unprocessable = 422
    case tooManyRequests = 429
    case headTooLarge = 431
    case internalError = 500
    case notImplemented = 501
    case badGateway = 502
    case unavailable = 503
    case gatewayTimeout = 504
    case versionNotSupported = 505

    var phrase: String {
        switch self {
        case .ok: "OK"
        case .created: "Created"
        case .accepted: "Accepted"
        case .noContent: "No Content"
        case .partialContent: "Partial Content"
        case .badRequest: "Bad Request"
        case .unauthorized: "Unauthorized"
        case .forbidden: "Forbidden"
        case .notFound: "Not Found"
        case .methodNotAllowed: "Method Not Allowed"
        case .notAcceptable: "Not Acceptable"
        case .requestTimeout: "Request Timeout"
        case .conflict: "Conflict"
        case .gone: "Gone"
        case .preconditionFailed: "Precondition Failed"
        case .contentTooLarge: "Content Too Large"
        case .unsupportedMediaType: "Unsupported Media Type"
        case .rangeNotSatisfiable: "Range Not Satisfiable"
        case .unprocessable: "Unprocessable Content"
        case .tooManyRequests: "Too Many Requests"
        case .headTooLarge: "Request Header Fields Too Large"
        case .internalError: "Internal Server Error"
        case .notImplemented: "Not Implemented"
        case .badGateway: "Bad Gateway"
        case .unavailable: "Service Unavailable"
        case .gatewayTimeout: "Gateway Timeout"
        case .versionNotSupported: "HTTP Version Not Supported"
        }
    }
}

/// Why a request is not answered with what it asked for. The sentence is for the client.
package struct HTTPRefusal: Error, Sendable, Equatable {
    package let status: HTTPStatus
    package let sentence: String

    package init(_ status: HTTPStatus, _ sentence: String) {
        self.status = status
        self.sentence = sentence
    }
}

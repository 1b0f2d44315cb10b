package import ApusPrimitives

/// What a client asked for.
package struct HTTPRequest: Sendable, Equatable {
    package var method: String
    /// Without scheme, host and query.
    package var path: String
    /// HTTP/1.1 and later minor versions: the client reads chunks.
    package var isModern: Bool
    /// Whether the client wants to go on with the connection after the answer.
    package var keepsAlive: Bool
    /// By name in lower case. The values of a repeated field are joined by commas.
    package var fields: [String: String] = [:]
    package var body = Bytes.empty
}

package enum HTTPStatus: Int, Sendable {
    case ok = 200
    case badRequest = 400
    case unauthorized = 401
    case forbidden = 403
    case notFound = 404
    case methodNotAllowed = 405
    case requestTimeout = 408
    case contentTooLarge = 413
    case tooManyRequests = 429
    case headTooLarge = 431
    case notImplemented = 501
    case unavailable = 503
    case versionNotSupported = 505

    var phrase: String {
        switch self {
        case .ok: "OK"
        case .badRequest: "Bad Request"
        case .unauthorized: "Unauthorized"
        case .forbidden: "Forbidden"
        case .notFound: "Not Found"
        case .methodNotAllowed: "Method Not Allowed"
        case .requestTimeout: "Request Timeout"
        case .contentTooLarge: "Content Too Large"
        case .tooManyRequests: "Too Many Requests"
        case .headTooLarge: "Request Header Fields Too Large"
        case .notImplemented: "Not Implemented"
        case .unavailable: "Service Unavailable"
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

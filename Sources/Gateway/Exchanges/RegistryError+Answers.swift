internal import ApusClient
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusWireProtocol

extension RegistryError {
    static var stopping: Self { Self(50301, "The gateway is stopping. Try another instance.") }
    static var busy: Self { Self(50302, "The gateway has too many requests under way. Try again.") }
    static var notFound: Self { Self(404, "HTTP 404 Not Found") }
    static var wrongMethod: Self { Self(405, "HTTP 405 Method Not Allowed") }

    /// What a caller is told about any error, with the codes of Confluent's REST Proxy.
    init(answering error: any Error) {
        switch KafkaError.wrapping(error) {
        case let error as RegistryError: self = error
        case let error as SchemaRegistryError: self.init(remote: error)
        case let error as HTTPRefusal: self.init(error.status.rawValue, error.sentence)
        case let error as JSONError:
            self.init(error.isOverLimit ? 413 : 400, "The body is \(error).")
        case let error as KafkaError: self.init(Self.code(of: error), error.description)
        case is CancellationError: self = .stopping
        default: self.init(500, "\(error)")
        }
    }

    private static func code(of error: KafkaError) -> Int {
        switch error.kind {
        case .authenticationFailed: return 40101
        case .authorizationFailed: return 40301
        case .unknownTopic: return 40401
        case .offsetOutOfRange: return 41002
        case .recordTooLarge: return 41301
        case .invalidArgument: return 422
        case .unreachable, .timedOut, .bufferFull, .closed, .cancelled: return 50003
        default: break
        }
        switch error.code.flatMap(ErrorCode.init(rawValue:)) {
        case .invalidTopicException?: return 40401
        case .invalidRecord?, .invalidTimestamp?: return 42203
        default: return error.hasPassingCode ? 50003 : 50002
        }
    }

    var json: JSONValue { ["error_code": .integer(code), "message": .string(message)] }

    var httpStatus: HTTPStatus { HTTPStatus(rawValue: status) ?? .internalError }
}

extension HTTPResponse {
    static let plainJSON = "application/json"

    init(_ json: JSONValue, as contentType: String = plainJSON, status: HTTPStatus = .ok) {
        self.init(status, contentType: contentType, body: json.bytes())
    }
}

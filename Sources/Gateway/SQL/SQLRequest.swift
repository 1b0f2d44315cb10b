internal import ApusEvents
internal import ApusEventsSQL
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSQL
internal import ApusSchemaClient
internal import ApusSecurity

/// The body of a request that has statements.
struct SQLRequest: Sendable {
    /// An estimate of the memory that each byte of a statement takes once it is parsed.
    static let parsedBytes = 128

    let statements: [SQLStatement]
    /// The request's Authorization field, whether or not the gateway has checked it.
    let authorization: Secret?
    private let properties: [(name: String, value: String)]

    init(_ request: HTTPRequest) throws {
        let json = try JSONValue(request.body, limits: .request)
        authorization = request.fields["authorization"].map { Secret($0) }
        let names =
            request.path == "/query-stream"
            ? (text: "sql", properties: "properties")
            : (text: "ksql", properties: "streamsProperties")
        guard let text = json[names.text]?.text else {
            throw RegistryError(
                400, "The request needs its statement as a string in \"\(names.text)\".")
        }
        guard json["sessionVariables"]?.members?.isEmpty ?? true else {
            throw RegistryError(
                400, "sessionVariables are not supported. Write the values into the statement.")
        }
        let given =
            json[names.properties] ?? json["streamsProperties"] ?? json["properties"] ?? .null
        guard given.isNull || given.members != nil else {
            throw RegistryError(400, "\(names.properties) must be an object.")
        }
        properties = (given.members ?? [:]).map { ($0.name, $0.value.text ?? $0.value.compact) }
        do { statements = try SQLStatement.parse(text) } catch {
            throw SQLRefusal(error, in: SQLStatement.quotablePart(of: text))
        }
        if request.path == ConsoleSQL.readOnlyPath, let write = statements.first(where: \.writes) {
            let error = write.error(
                "the console is read-only; set console.write=true to change things")
            throw SQLRefusal(RegistryError(40301, "\(error)"), in: write.terminatedText)
        }
    }

    /// Returns warnings.
    func configure(_ session: inout SQLSession) throws -> [String] {
        do {
            return try properties.compactMap { try session.settings.set($0.name, to: $0.value) }
        } catch let
            error as SQLError
        {
            throw RegistryError(400, error.message)
        }
    }
}

/// Any error in ksqlDB's form.
struct SQLRefusal: Error {
    private let cause: RegistryError
    private let statement: String?
    /// The results of the request's earlier statements, which stay in effect.
    private let entities: [JSONValue]

    init(_ error: any Error, in statement: String? = nil, after entities: [JSONValue] = []) {
        if let known = error as? SQLRefusal {
            self = known
        } else {
            self.init(cause: Self.cause(of: error), statement, entities)
        }
    }

    private init(cause: RegistryError, _ statement: String?, _ entities: [JSONValue]) {
        (self.cause, self.statement, self.entities) = (cause, statement, entities)
    }

    private static func cause(of error: any Error) -> RegistryError {
        if error is SQLError { return RegistryError(40001, "\(error)") }
        if let problem = error as? SQLConnectorProblem {
            let code =
                switch problem.status ?? 503 {
                case 401, 403: 40301
                case 400..<500: 40001
                default: 50302
                }
            return RegistryError(code, "\(problem)")
        }
        if let error = error as? SchemaRegistryError {
            let advice = ". The gateway's login there is schema.registry.basic.auth.user.info."
            return RegistryError(
                RegistryError(remote: error).code,
                "\(error)" + (error.kind == .denied ? advice : ""))
        }
        guard let kind = (error as? EventLogError)?.kind else {
            return RegistryError(answering: error)
        }
        let code =
            switch kind {
            case .denied: 40301
            case .invalidArgument, .unknownTopic, .tooLarge, .encodingFailed: 40001
            case .unavailable, .closed: 50302
            default: 50000
            }
        return RegistryError(code, "\(error)")
    }

    var json: JSONValue {
        var members: JSONMembers = [
            "@type": statement == nil ? "generic_error" : "statement_error",
            "error_code": .integer(
                cause.code < 1000 || cause.status == 401 ? cause.status * 100 : cause.code),
            "message": .string(cause.message),
        ]
        if let statement {
            members["statementText"] = .string(statement)
            members["entities"] = .array(entities)
        }
        return .object(members)
    }

    var response: HTTPResponse { HTTPResponse(json, status: cause.httpStatus) }
}

extension SQLStatement {
    /// Its first word, in upper case.
    var verb: String { text.prefix(while: \.isLetter).uppercased() }
    var givesRows: Bool { mayNameTopics && verb != "DESCRIBE" }
    var terminatedText: String { text + ";" }
}

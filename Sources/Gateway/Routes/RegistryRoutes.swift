internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives

/// Confluent's REST API of the registry.
struct RegistryRoutes: Sendable {
    static let contentType = "application/vnd.schemaregistry.v1+json"

    let registry: Registry

    /// Calls `completion` once: before it returns if the answer is prepared, and otherwise on any thread.
    func respond(
        to request: HTTPRequest, rights: (any SubjectRights)?,
        _ completion: @escaping @Sendable (HTTPResponse) -> Void
    ) {
        let (type, plan): (String, RegistryCall.Plan)
        do {
            type = try Self.responseType(for: request)
            plan = try self.plan(RegistryCall(request: request, rights: rights, registry: registry))
        } catch {
            return completion(error.response)
        }
        if case .prepared(let question) = plan, let view = registry.known,
            let body = try? question(view)
        {
            return completion(HTTPResponse(.ok, contentType: type, body: body))
        }
        Task {
            do {
                let body =
                    switch plan {
                    case .prepared(let question): try await registry.read(isFixed: true, question)
                    case .read(let isFixed, let question):
                        try await registry.read(isFixed: isFixed, question)
                    case .write(let change): try await change()
                    }
                completion(HTTPResponse(.ok, contentType: type, body: body))
            } catch {
                completion(RegistryError(wrapping: error).response)
            }
        }
    }

    private func plan(_ given: RegistryCall) throws(RegistryError) -> RegistryCall.Plan {
        var call = given
        guard var path = call.request.segments?[...] else {
            throw RegistryError(400, "The path has a malformed escape")
        }
        if path.count >= 3, path.first == "contexts" {
            let name = path[path.startIndex + 1].drop { $0 == ":" || $0 == "." }.prefix {
                $0 != ":"
            }
            call.context = Subject(":.\(name):").context
            path = path.dropFirst(2)
        }
        let method = call.request.method == "HEAD" ? "GET" : call.request.method
        let rest = Array(path.dropFirst())
        switch path.first {
        case "schemas": return try call.schemas(method, rest)
        case "subjects": return try call.subjects(method, rest)
        case "compatibility": return try call.compatibility(method, rest)
        case "config": return try call.config(method, rest)
        case "mode": return try call.mode(method, rest)
        case "v1" where rest.count == 2 && rest[0] == "metadata":
            return try call.metadata(method, rest[1])
        case nil: return .prepared { _ in Bytes("{}") }
        case "contexts" where rest.isEmpty:
            guard method == "GET" else { throw .wrongMethod }
            return .read(isFixed: false) { [call] view in
                let used = view.state.subjects.keys.map(\.context)
                let all = Set(used + view.state.contexts.keys + [.defaultContext])
                return call.list(all.sorted().map { .string($0.contextName) })
            }
        default:
            // Serializers take a 404 for /associations to mean that there are none. Only a loaded
            // registry knows that.
            _ = try registry.loadedView()
            throw .notFound
        }
    }

    /// Checks `Content-Type`, and chooses a type by `Accept`.
    private static func responseType(for request: HTTPRequest) throws(RegistryError) -> String {
        let types = [contentType, "application/vnd.schemaregistry+json", "application/json"]
        func name(_ text: some StringProtocol) -> String {
            ConfigurationText.trim(String(text.prefix { $0 != ";" })).lowercased()
        }
        if !request.body.isEmpty, let given = request.fields["content-type"], given != contentType,
            !(types + ["application/octet-stream"]).contains(name(given))
        {
            // That is what curl sends unless it is told otherwise.
            let advice = given.contains("form") ? ": send Content-Type: application/json" : ""
            throw RegistryError(415, "HTTP 415 Unsupported Media Type" + advice)
        }
        guard let accepted = request.fields["accept"], accepted != "*/*", !accepted.isEmpty,
            !accepted.utf8.starts(with: contentType.utf8)
        else { return contentType }
        let names = accepted.split(separator: ",").map(name)
        if let type = types.first(where: names.contains) { return type }
        guard names.contains(where: { $0.hasPrefix("*") || $0 == "application/*" }) else {
            throw RegistryError(406, "HTTP 406 Not Acceptable")
        }
        return contentType
    }
}

extension RegistryError {
    var response: HTTPResponse {
        HTTPResponse(json, as: RegistryRoutes.contentType, status: httpStatus)
    }
}

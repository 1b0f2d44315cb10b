internal import ApusConnectData
internal import ApusEvents
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives

/// Calls the nodes of one Elasticsearch or OpenSearch cluster. Used by one task, which closes it.
///
/// A call goes to the node that responded last, and then to each of the others. If none responds, that is an outage.
final class SearchServers {
    struct Response {
        private static let documentFaults = [
            "action_request_validation_exception", "document_parsing_exception", "mapper_exception",
            "mapper_parsing_exception", "parse_exception", "strict_dynamic_mapping_exception",
            "x_content_parse_exception",
        ]

        let status: Int
        /// Null if the body is not JSON.
        let json: JSONValue

        var isSuccess: Bool { (200..<300).contains(status) }
        var errorType: String? { json["error"]?["type"]?.text }

        /// Such as `400 mapper_parsing_exception: failed to parse`.
        var summary: String {
            let error = json["error"]
            let texts = [errorType, error?["reason"]?.text, error?["caused_by"]?["reason"]?.text]
            let words = texts.compactMap { $0.map { String($0.prefix(400)) } }
            return "status \(status) \(words.joined(separator: ": "))".printable
        }

        var mayPass: Bool { status == 408 || status == 429 || status >= 500 }

        /// Whether an item was refused for its own document. The server also uses status 400 for faults of the index, which
        /// meet every document.
        var blamesDocument: Bool {
            guard status == 400, let type = errorType else { return false }
            guard type == "illegal_argument_exception" else {
                return Self.documentFaults.contains(type)
            }
            let reason = json["error"]?["reason"]?.text ?? ""
            return !["no write index", "pipeline with id", "only write ops", "Validation Failed"]
                .contains { reason.hasPrefix($0) }
        }
    }

    private static let tlsPrefix = "elastic.https."
    private static let tlsFiles = ["ssl.truststore.location", "ssl.keystore.location"]
    private static let responseBytes = 32 << 20

    private let urls: [String]
    private let authorization: String?
    private let silence: Int
    private let host: ConnectHost
    /// By Kafka's names.
    private var tls: [String: String] = [:]
    private var current = 0
    private var running: (network: EventLoopGroup, client: HTTPClient)?

    init(_ settings: SettingsReader) {
        host = settings.host
        urls = settings.list("connection.url", isRequired: true, "The nodes' URLs.").map {
            $0.hasSuffix("/") ? String($0.dropLast()) : $0
        }
        if urls.isEmpty { settings.refuse("connection.url", "this setting is required") }
        for url in urls {
            _ = settings.checking("connection.url") { try HTTPAddress(url) }
            if url.contains(where: "?#".contains) {
                settings.refuse("connection.url", "a URL must have no query")
            }
        }
        let user = settings.optionalText("connection.username", "The user of a basic login.")
        let password = settings.secret("connection.password", "The user's password.")
        let key = settings.secret("connection.api.key", "An encoded API key, in place of a login.")
        if (user == nil) != (password == nil) {
            settings.refuse(
                "connection.password", "it must be set together with connection.username")
        }
        if user != nil, key != nil {
            settings.refuse("connection.api.key", "set either it or connection.username")
        }
        authorization =
            user.map { "Basic " + Base64.encode(Array("\($0):\(password ?? "")".utf8)) }
            ?? key.map { "ApiKey " + ConfigurationText.trim($0) }
        silence = settings.integer(
            "read.timeout.ms", default: 30_000, in: 1...Int(Int32.max),
            "For how long a node may be silent.")
        readTLS(settings.scoped(Self.tlsPrefix))
        settings.allowOnly("elastic.security.protocol", "PLAINTEXT", "SSL")
        if settings.peek("elastic.security.protocol")?.lowercased() == "ssl", !usesOnlyTLS {
            settings.refuse("elastic.security.protocol", "SSL needs URLs that begin with https://")
        }
        settings.ignore(
            "connection.timeout.ms", "connection.compression", "max.connection.idle.time.ms")
    }

    private var usesOnlyTLS: Bool { urls.allSatisfy { $0.lowercased().hasPrefix("https:") } }

    private func readTLS(_ settings: SettingsReader) {
        for name in Self.tlsFiles {
            tls[name] = settings.path(name, "A file in PEM, PKCS#12 or JKS.")
        }
        for name in ["ssl.truststore.password", "ssl.keystore.password", "ssl.key.password"] {
            tls[name] = settings.secret(name, "The password of that file or key.")
        }
        for name in ["ssl.enabled.protocols", "ssl.cipher.suites"] {
            tls[name] = settings.optionalText(name, "Those that may be used.")
        }
        let check = "ssl.endpoint.identification.algorithm"
        tls[check] = settings.text(check, default: "https", "If empty, host names are not checked.")
        settings.ignore("ssl.truststore.type", "ssl.keystore.type", "ssl.protocol")
    }

    private func connect() async throws -> HTTPClient {
        if let running { return running.client }
        var options = HTTPClient.Options()
        options.silenceMilliseconds = Int64(silence)
        let world = host.runtime.world
        if urls.contains(where: { $0.lowercased().hasPrefix("https:") }) {
            options.tls = try await host.runtime.offloading { [tls, host] in
                var values = tls
                for name in Self.tlsFiles { values[name] = try tls[name].map(host.allowedPath) }
                return try TLSContext(
                    TLSSettings(isServer: false, files: world.files) { values[$0] })
            }
        }
        let network = try EventLoopGroup(count: 1, name: "search", world: world)
        let client = HTTPClient(network: network, on: network.loops[0], options: options)
        running = (network, client)
        return client
    }

    func close() {
        guard let (network, client) = running.take() else { return }
        client.close()
        network.shutdown(drainMilliseconds: 0)
    }

    /// Returns a response that is not about an outage or the login. Each request must be safe to repeat.
    func call(_ method: String, _ target: String, body: Bytes? = nil) async throws -> Response {
        let client = try await connect()
        var problem = ""
        for _ in urls {
            let url = urls[current]
            var call = HTTPCall(
                method, try HTTPAddress(url + target), body: body.map { [.bytes($0)] } ?? [],
                byteLimit: Self.responseBytes)
            call.isRepeatable = true
            let kind = target.hasPrefix("/_bulk") ? "x-ndjson" : "json"
            if body != nil { call.fields.append(("Content-Type", "application/" + kind)) }
            if let authorization { call.fields.append(("Authorization", authorization)) }
            switch try await Self.send(call, by: client) {
            case .failure(let failure):
                problem = "cannot reach \(url): \(failure)"
                if failure.cause != .connection { throw ConnectError(.failure, problem) }
            case .success(let reply):
                let json = try? JSONValue(reply.body, limits: JSONLimits(bytes: Self.responseBytes))
                let response = Response(status: reply.status, json: json ?? .null)
                problem = "\(url) responds with \(response.summary)"
                if reply.status == 401 {
                    throw ConnectError(.failure, problem + "; check the login or the API key")
                }
                if !response.mayPass { return response }
            }
            current = (current + 1) % urls.count
        }
        throw ConnectError(.outage, problem)
    }

    private static func send(_ call: HTTPCall, by client: HTTPClient) async throws
        -> Result<HTTPReply, HTTPFailure>
    {
        let outcome = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                client.send(call) { continuation.resume(returning: $0) }
            }
        } onCancel: {
            client.close()
        }
        try Task.checkCancellation()
        return outcome
    }
}

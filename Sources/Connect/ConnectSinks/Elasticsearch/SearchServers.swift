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
    private static let tlsPrefix = "elastic.https."
    private static let tlsFiles = ["ssl.truststore.location", "ssl.keystore.location"]
    private static let responseBytes = 32 << 20
    /// A request may take `read.timeout.ms`, and as long again as its body needs at this rate.
    private static let leastBytesPerMillisecond = 64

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
            "For how long a node may take to respond.")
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

    /// Returns a response that is not about an outage. Each request must be safe to repeat.
    func call(_ method: String, _ target: String, body: Bytes? = nil) async throws -> Response {
        let (response, problem) = try await askNodes(method, target, body: body)
        guard let response, !response.mayPass else { throw ConnectError(.outage, problem) }
        return response
    }

    /// Like `call`, but it returns status 500, which one document may have caused.
    ///
    /// - Parameter fields: those that each item's result is to have.
    func bulk(_ body: Bytes, fields: [String]) async throws -> Response {
        let target = "/_bulk?filter_path=error" + fields.map { ",items.*." + $0 }.joined()
        let (response, problem) = try await askNodes("POST", target, body: body)
        guard let response, !response.mayPass || response.status == 500 else {
            throw ConnectError(.outage, problem)
        }
        return response
    }

    /// Sends items that are safe to repeat, in as many requests as the server needs, and returns their results.
    func results(of items: ArraySlice<Bytes>, fields: [String]) async throws -> [Response] {
        if items.isEmpty { return [] }
        var body = ByteWriter()
        for item in items { body.write(raw: item) }
        let response = try await bulk(body.finish(), fields: fields)
        guard response.status == 413, items.count > 1 else {
            return try response.items(count: items.count)
        }
        let half = items.count / 2
        let first = try await results(of: items.prefix(half), fields: fields)
        return try await first + results(of: items.dropFirst(half), fields: fields)
    }

    /// Returns the first response that is not about an outage, or else the last response and the last problem.
    private func askNodes(_ method: String, _ target: String, body: Bytes?) async throws
        -> (response: Response?, problem: String)
    {
        let client = try await connect()
        var last: Response?
        var problem = ""
        for _ in urls {
            let url = urls[current]
            var call = HTTPCall(
                method, try HTTPAddress(url + target), body: body.map { [.bytes($0)] } ?? [],
                byteLimit: Self.responseBytes)
            call.isRepeatable = true
            call.timeoutMilliseconds = Int64(
                silence + (body?.count ?? 0) / Self.leastBytesPerMillisecond)
            let kind = target.hasPrefix("/_bulk") ? "x-ndjson" : "json"
            if body != nil { call.fields.append(("Content-Type", "application/" + kind)) }
            if let authorization { call.fields.append(("Authorization", authorization)) }
            switch try await Self.send(call, by: client) {
            case .failure(let failure):
                let text = "cannot reach \(url): \(failure)"
                if failure.cause != .connection { throw ConnectError(.failure, text) }
                // What a node has responded says more.
                if last == nil { problem = text }
            case .success(let reply):
                let json = try? JSONValue(reply.body, limits: JSONLimits(bytes: Self.responseBytes))
                let response = Response(status: reply.status, json: json ?? .null)
                problem = "\(url) responds with \(response.summary)"
                if reply.status == 401 { problem += "; check the login or the API key" }
                if !response.mayPass { return (response, problem) }
                last = response
            }
            current = (current + 1) % urls.count
        }
        return (last, problem)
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

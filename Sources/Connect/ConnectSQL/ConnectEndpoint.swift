internal import ApusClient
internal import ApusEventsSQL
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
package import ApusSecurity

/// Where Kafka Connect's routes are. For any thread. Its event loop ends with the last reference.
///
/// Eight calls run at a time, and each response has up to 16 MiB. No call is repeated.
package final class ConnectEndpoint: Sendable {
    /// Kafka Connect gives up on a request after 90 seconds.
    private static let timeoutMilliseconds: Int64 = 100_000

    /// It has no password, and no final slash.
    private let url: String
    private let network: EventLoopGroup
    private let client: HTTPClient

    /// - Parameter setting: what errors call the URL. They do not quote it, because it may hold a password.
    package init(_ given: String, setting: String) throws {
        var url = given
        while url.last == "/" { url.removeLast() }
        guard let address = try? HTTPAddress(url), !url.contains(where: "?#@,".contains) else {
            throw SQLConnectorProblem("\(setting) must look like http[s]://HOST[:PORT][/PATH]")
        }
        self.url = url
        let world = World.posix(log: NoLog())
        var options = HTTPClient.Options()
        options.silenceMilliseconds = Self.timeoutMilliseconds
        options.maximumConnections = 8
        // A kept connection may turn out to be closed, and a change cannot be sent twice.
        options.keptMilliseconds = 0
        if address.isEncrypted {
            options.tls = try TLSContext(
                TLSSettings(isServer: false, files: world.files) { _ in nil })
        }
        network = try EventLoopGroup(count: 1, name: "connect", world: world)
        client = HTTPClient(network: network, on: network.loops[0], options: options)
    }

    /// No completion refers to this object, so this never runs on the loop.
    deinit {
        client.close()
        network.shutdown(drainMilliseconds: 0)
    }

    /// - Parameter authorization: the value of each request's Authorization field.
    package func connectors(authorization: Secret?) -> RemoteConnectors {
        RemoteConnectors(endpoint: self, authorization: authorization)
    }

    var unexpectedResponse: SQLConnectorProblem {
        SQLConnectorProblem("\(url) does not respond as Kafka Connect does; check the URL")
    }

    /// Returns the body of a successful response, which is null if there is none, and its Warning field.
    func call(_ method: String, _ target: String, body: JSONValue?, authorization: Secret?)
        async throws -> (json: JSONValue, warning: String?)
    {
        var call = HTTPCall(
            method, try HTTPAddress(url + target), fields: [("Accept", "application/json")],
            byteLimit: 16 << 20)
        call.timeoutMilliseconds = Self.timeoutMilliseconds
        if let body {
            call.fields.append(("Content-Type", "application/json"))
            call.body = [.bytes(body.bytes())]
        }
        if let field = authorization?.exposed {
            call.fields.append(("Authorization", String(decoding: field, as: UTF8.self)))
        }
        let outcome = Promise<Result<HTTPReply, HTTPFailure>>()
        client.send(call) { outcome.finish(.success($0)) }
        switch try await outcome.value {
        // Only the path of a single connector can be missing. A registry's 404 looks like one of Connect.
        case .success(let reply) where reply.status == 404 && !target.hasPrefix("/connectors/"):
            throw unexpectedResponse
        case .success(let reply): return (try json(of: reply), reply.fields["warning"])
        case .failure(let failure):
            let doubt = method == "GET" ? "" : "; SHOW CONNECTORS tells whether this took effect"
            throw SQLConnectorProblem("Kafka Connect's routes at \(url): \(failure)\(doubt)")
        }
    }

    private func json(of reply: HTTPReply) throws -> JSONValue {
        let json = reply.body.isEmpty ? .null : try? JSONValue(reply.body)
        if reply.isSuccess, let json { return json }
        let message = json?["message"]?.text
        if reply.status == 401 || reply.status == 403 {
            throw SQLConnectorProblem(
                "Kafka Connect's routes at \(url) refuse this user: \(message ?? "check the login")",
                status: reply.status)
        }
        guard let message else {
            throw SQLConnectorProblem(
                "\(url) responded with status \(reply.status), and not as Kafka Connect does; check the URL"
            )
        }
        throw SQLConnectorProblem(message, status: reply.status)
    }
}

import ApusHTTP
import ApusNetworking
import ApusPrimitives
import ApusSecurity
import ApusTestSupport
import Testing

/// A token issuer over HTTPS, under the tests' authority. It has keys at `/keys`, and gives alice's
/// token at `/token` to the client `app` with the secret `hush`.
final class IssuerFixture {
    static let certificates = inRepository("Tests/Certificates")

    private let network: EventLoopGroup
    let url: String

    static func text(_ name: String) throws -> String {
        try PosixFileSystem().readText("\(certificates)/\(name)", limit: 1 << 20).string
    }

    init() throws {
        var options = ListenerOptions()
        options.connection.framing = .none
        options.connection.tls = try TLSContext(
            TLSSettings(isServer: true, files: PosixFileSystem()) {
                $0 == "ssl.keystore.location" ? "\(Self.certificates)/server.pem" : nil
            })
        let keys = try Self.text("jwks.json")
        // The first line is the name "RS256" and a valid token.
        let token = String(try Self.text("tokens.txt").split(whereSeparator: \.isWhitespace)[1])
        network = try EventLoopGroup(count: 1, world: .posix(log: CollectedLog()))
        let listener = try network.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "issuer", options: options
        ) { _ in Handler(keys: keys, token: token) }
        url = "https://\(listener.endpoint)"
    }

    deinit { network.shutdown(drainMilliseconds: 0) }

    private final class Handler: ConnectionHandler {
        private var parser = HTTPRequestParser(bodyLimit: 1000)
        private let keys: String
        private let token: String

        init(keys: String, token: String) { (self.keys, self.token) = (keys, token) }

        func received(frame: Bytes, on connection: any Connection) {
            parser.append(frame)
            guard case .request(let request) = parser.next() else { return }
            let (status, body) = response(to: request)
            connection.send([.bytes(Bytes("HTTP/1.1 \(status) -\r\n\r\n\(body)"))])
            connection.finish("answered")
        }

        private func response(to request: HTTPRequest) -> (Int, String) {
            if request.path == "/keys" { return (200, keys) }
            guard request.method == "POST", request.path == "/token",
                request.fields["content-type"] == "application/x-www-form-urlencoded",
                request.body.text == "grant_type=client_credentials&scope=kafka"
            else { return (400, "") }
            let basic = "Basic " + Base64.encode(Array("app:hush".utf8))
            guard request.fields["authorization"] == basic else { return (401, "") }
            return (200, #"{"access_token":"\#(token)","expires_in":3600}"#)
        }

        func closed(_ connection: any Connection, reason: String) {}
    }
}

internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity

/// One attempt to get a key from a source. It calls `done` once, on any thread.
struct KeyFetch: Sendable {
    let source: CredentialSource
    let client: HTTPClient
    let world: World
    let done: @Sendable (Result<AccessKey, S3Error>) -> Void

    private var subject: String { "no credentials from \(source.origin)" }

    func start() {
        switch source {
        case .fixed(let key, _): done(.success(key))
        case .file(let path, let profile):
            inBackground { () throws(S3Error) in
                done(
                    .success(try CredentialSource.key(inFile: path, profile: profile, world.files)))
            }
        case .webIdentity(let address, let role, let session, let path):
            // Read each time, because the token is replaced before it expires.
            inBackground { () throws(S3Error) in
                let token = try CredentialSource.text(at: path, world.files)
                assume(role, session: session, token: token, at: address)
            }
        case .container(let address, let token, let path):
            inBackground { () throws(S3Error) in
                var token = token
                if let path { token = Secret(try CredentialSource.text(at: path, world.files)) }
                askContainer(at: address, token: token)
            }
        case .instance(let url): askInstance(at: url)
        }
    }

    private func assume(_ role: String, session: String, token: String, at address: HTTPAddress) {
        let parameters = [
            ("Action", "AssumeRoleWithWebIdentity"), ("Version", "2011-06-15"), ("RoleArn", role),
            ("RoleSessionName", session), ("WebIdentityToken", token),
        ]
        let form = parameters.map { "\($0)=\(HTTPAddress.escaped($1))" }.joined(separator: "&")
        var call = HTTPCall(
            "POST", address, fields: [("Content-Type", "application/x-www-form-urlencoded")],
            body: [.bytes(Bytes(form))], byteLimit: 64 << 10)
        call.isRepeatable = true
        send(call, hiding: Secret(token)) { body in
            let found = XMLElement(body)?["AssumeRoleWithWebIdentityResult"]?["Credentials"]
            finish(tokenName: "SessionToken") { found?[$0]?.text }
        }
    }

    private func askContainer(at address: HTTPAddress, token: Secret?) {
        var call = HTTPCall("GET", address, byteLimit: 64 << 10)
        if let token {
            call.fields = [("Authorization", String(decoding: token.exposed, as: UTF8.self))]
        }
        send(call, hiding: token) { finish(json: $0) }
    }

    /// A session token, then the name of the instance's role, then that role's key.
    private func askInstance(at url: String) {
        let roles = "\(url)/latest/meta-data/iam/security-credentials/"
        let lifetime = ("X-aws-ec2-metadata-token-ttl-seconds", "60")
        ask("PUT", "\(url)/latest/api/token", lifetime) { token in
            let session = ("X-aws-ec2-metadata-token", token.text?.trimmedOrNil ?? "")
            ask("GET", roles, session) { names in
                guard let role = names.text?.split(whereSeparator: \.isWhitespace).first else {
                    return done(.failure(S3Error("\(subject): the instance has no role")))
                }
                // Names of roles may hold "+=,.@", which the service expects as they are.
                ask("GET", roles + role, session) { finish(json: $0) }
            }
        }
    }

    private func ask(
        _ method: String, _ url: String, _ field: (String, String),
        then next: @escaping @Sendable (Bytes) -> Void
    ) {
        do {
            let address = try CredentialSource.address(url, subject)
            send(
                HTTPCall(method, address, fields: [field], byteLimit: 64 << 10), hiding: nil,
                then: next)
        } catch { done(.failure(error)) }
    }

    private func send(
        _ call: HTTPCall, hiding secret: Secret?, then next: @escaping @Sendable (Bytes) -> Void
    ) {
        var call = call
        call.timeoutMilliseconds = 10_000
        client.send(call) { outcome in
            switch outcome {
            case .success(let reply) where reply.isSuccess: next(reply.body)
            case .success(let reply):
                let response = ErrorResponse(reply, hiding: secret.map { [$0] } ?? [])
                let kind: S3Error.Kind = response.mayPass ? .passing : .lasting
                done(.failure(S3Error("\(subject): \(response.summary)", kind)))
            case .failure(let failure): done(.failure(S3Error(failure, subject)))
            }
        }
    }

    private func finish(json: Bytes) {
        let found = try? JSONValue(json)
        finish(tokenName: "Token") { found?[$0]?.text }
    }

    private func finish(tokenName: String, _ value: (String) -> String?) {
        let key = AccessKey(
            id: value("AccessKeyId"), secret: value("SecretAccessKey"), token: value(tokenName),
            expiry: value("Expiration"))
        done(key.map { .success($0) } ?? .failure(S3Error("\(subject): its response has no key")))
    }

    private func inBackground(_ job: @escaping @Sendable () throws(S3Error) -> Void) {
        let isAccepted = world.background.submit(to: .lookup) {
            do throws(S3Error) { try job() } catch { done(.failure(error)) }
        }
        if !isAccepted {
            done(.failure(S3Error("\(subject): the background queue is full", .passing)))
        }
    }
}

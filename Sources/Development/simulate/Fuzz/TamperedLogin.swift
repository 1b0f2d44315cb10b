internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSimulation

/// A login of our client at our server, in which one message of either side is replaced.
///
/// An input: which mechanism and which of its messages, each modulo how many there are; then the
/// bytes that arrive in place of that message.
struct TamperedLogin {
    static let mechanisms = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]

    static let target: FuzzTarget = SecurityTargets.target(
        "logins", about: "SASL messages of each mechanism, to the server and to the client",
        examples: { examples },
        accepts: { bytes throws(FuzzTarget.Broken) in try take(bytes) })

    private static let password = Secret(SampleKeys.password)

    /// One for each mechanism, not yet begun. Made once, since hashing a password takes long.
    private static let fresh: [TamperedLogin] = mechanisms.compactMap { try? TamperedLogin($0) }

    /// The messages of each when nobody tampers.
    private static let honest: [[Bytes]] = fresh.map { (start: TamperedLogin) -> [Bytes] in
        var login = start
        _ = login.succeeds()
        return login.messages
    }

    private static var examples: [Bytes] {
        var all: [Bytes] = []
        for (kind, messages) in honest.enumerated() {
            for (place, message) in messages.enumerated() {
                let head: [UInt8] = [UInt8(kind), UInt8(place)]
                all.append(Bytes(head + message.array))
            }
        }
        return all
    }

    private static func take(_ bytes: Bytes) throws(FuzzTarget.Broken) -> Bool {
        guard fresh.count == mechanisms.count else {
            throw FuzzTarget.Broken(description: "a client cannot begin its login")
        }
        guard bytes.count >= 2 else { return false }
        let kind = Int(bytes[0]) % fresh.count
        let place = Int(bytes[1]) % honest[kind].count
        let message = bytes.slice(2..<bytes.count)
        var login = fresh[kind]
        login.replacements[place] = message
        let succeeded = login.succeeds()
        guard let user = login.admitted else { return false }
        guard user == SampleKeys.user else {
            throw FuzzTarget.Broken(description: "'\(user)' has logged in, who does not exist")
        }
        // SCRAM's proof covers every byte of the first two messages.
        if login.scram != nil, place < 2, message != honest[kind][place] {
            throw FuzzTarget.Broken(description: "SCRAM overlooks a change of message \(place)")
        }
        return succeeded
    }

    private var client: ClientLogin
    /// Both are nil for PLAIN, which has no state.
    private var scram: ScramServer?
    private var bearer: BearerServer?
    private var replacements: [Int: Bytes] = [:]
    private var messages: [Bytes] = []
    /// Whom the server has let in.
    private var admitted: String?

    private init(_ name: String) throws(LoginRefused) {
        let jaas = """
            Module required username="\(SampleKeys.user)" password="\(SampleKeys.password)" \
            oauth.access.token="\(SampleKeys.ecdsaToken)" extension_zone="1";
            """
        let credentials = try ClientCredentials(mechanism: name, jaasConfig: jaas)
        client = try ClientLogin(credentials, random: SeededRandomSource(seed: 1))
        if let mechanism = ScramMechanism(name: name) {
            let stored = ScramCredential(mechanism, password: Self.password, salt: [1, 2, 3])
            scram = ScramServer(
                mechanism, nonce: "server", pepper: Self.password, sample: stored,
                lookup: { user in user == SampleKeys.user ? stored : nil })
        } else if name == "OAUTHBEARER" {
            bearer = BearerServer(TokenRules())
        }
    }

    /// Returns whether the client believes that it has logged in.
    private mutating func succeeds() -> Bool {
        var step = ClientLogin.Step.send(client.first)
        do {
            while case .send(let message) = step {
                let request = deliver(message)
                let response = try answer(request)
                let received = deliver(response)
                step = try client.take(received)
            }
            return true
        } catch {
            return false
        }
    }

    private mutating func deliver(_ message: Bytes) -> Bytes {
        let arriving = replacements[messages.count] ?? message
        messages.append(arriving)
        return arriving
    }

    private mutating func answer(_ message: Bytes) throws(LoginRefused) -> Bytes {
        if let step = try scram?.take(String(decoding: message.array, as: UTF8.self)) {
            switch step {
            case .challenge(let text): return Bytes(text)
            case .success(let user, let text):
                admitted = user
                return Bytes(text)
            }
        }
        let keys = SecurityTargets.signingKeys
        if let step = try bearer?.take(message, keys: keys, now: Timestamp(0)) {
            switch step {
            case .challenge(let text, _): return text
            case .success(let token, _):
                admitted = token.user
                return .empty
            }
        }
        let login = try PlainLogin(reading: message.array)
        if login.user == SampleKeys.user, login.password.matches(Self.password) {
            admitted = login.user
        }
        return .empty
    }
}

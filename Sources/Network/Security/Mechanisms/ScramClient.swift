internal import ApusPrimitives

/// The client's side of one login by SCRAM.
///
/// `first` is sent; `answer(to:)` makes of the challenge what is sent next; `check` says whether the server knew
/// the password, too.
public struct ScramClient: Sendable {
    private let password: ScramPassword
    private let nonce: String
    private let bare: String
    private var expected: Secret?

    /// - Parameter nonce: printable, without commas, and never used before.
    public init(_ mechanism: ScramMechanism, user: String, password: Secret, nonce: String) {
        self.init(user: user, password: ScramPassword(mechanism, password), nonce: nonce)
    }

    init(user: String, password: ScramPassword, nonce: String) {
        self.password = password
        self.nonce = nonce
        bare = "n=\(SASLName.escaped(user)),r=\(nonce)"
    }

    public var first: String { "n,,\(bare)" }

    public mutating func answer(to challenge: String) throws(LoginRefused) -> String {
        guard let fields = ScramFields(challenge), let whole = fields["r"],
            whole.hasPrefix(nonce), whole.count > nonce.count,
            let salt = fields["s"].flatMap({ Base64.decode($0) }),
            let iterations = fields["i"].flatMap({ Int($0) })
        else { throw LoginRefused("the server's challenge is malformed") }
        // Few are too easy to guess from what is sent next; many would keep this client busy for ever.
        guard ScramMechanism.iterations.contains(iterations) else {
            throw LoginRefused(
                "the server wants the password hashed \(iterations) times, expected \(ScramMechanism.iterations)"
            )
        }
        let hash = password.mechanism.hash
        let keys = password.keys(salt: salt, iterations: iterations)
        let last = "c=biws,r=\(whole)"
        let transcript = Array("\(bare),\(challenge),\(last)".utf8)
        let signature = hash.authenticate(transcript, key: keys.stored.exposed)
        let proof = zip(keys.client.exposed, signature).map { $0 ^ $1 }
        expected = Secret(hash.authenticate(transcript, key: keys.server.exposed))
        return "\(last),p=\(Base64.encode(proof))"
    }

    public func check(_ last: String) throws(LoginRefused) {
        let signature = ScramFields(last)?["v"].flatMap { Base64.decode($0) }
        guard let signature, let expected, expected.matches(Secret(signature)) else {
            throw LoginRefused("the server could not prove that it knows the password")
        }
    }
}

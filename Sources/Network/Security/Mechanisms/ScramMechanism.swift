package import ApusPrimitives

/// SCRAM with one of its two hash functions (RFC 5802, RFC 7677).
public enum ScramMechanism: Int8, CaseIterable, Sendable {
    // As Kafka's records and requests number them.
    case sha256 = 1
    case sha512 = 2

    public init?(name: String) {
        guard let mechanism = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = mechanism
    }

    public var name: String { self == .sha256 ? "SCRAM-SHA-256" : "SCRAM-SHA-512" }
    public var hash: SHA2 { self == .sha256 ? .sha256 : .sha512 }

    /// How often a password is hashed. Fewer are too easy to guess; more would keep whoever logs in busy.
    public static let iterations = 4096...16384

    /// A nonce for either side.
    package static func nonce(from random: any RandomSource) -> String {
        (0..<3).map { _ in String(random.next(), radix: 36) }.joined()
    }
}

/// What a server keeps of a password: enough to check it, too little to log in with.
public struct ScramCredential: Sendable {
    public let salt: [UInt8]
    public let storedKey: Secret
    public let serverKey: Secret
    public let iterations: Int

    public init(salt: [UInt8], storedKey: Secret, serverKey: Secret, iterations: Int) {
        self.salt = salt
        self.storedKey = storedKey
        self.serverKey = serverKey
        self.iterations = iterations
    }

    /// - Parameter saltedPassword: as `ScramMechanism.hash.stretch` makes it.
    public init(
        _ mechanism: ScramMechanism, saltedPassword: Secret, salt: [UInt8], iterations: Int
    ) {
        let keys = ScramKeys(mechanism, saltedPassword: saltedPassword)
        self.init(
            salt: salt, storedKey: keys.stored, serverKey: keys.server, iterations: iterations)
    }

    public init(
        _ mechanism: ScramMechanism, password: Secret, salt: [UInt8], iterations: Int = 4096
    ) {
        let salted = mechanism.hash.stretch(password.exposed, salt: salt, iterations: iterations)
        self.init(mechanism, saltedPassword: Secret(salted), salt: salt, iterations: iterations)
    }
}

/// The keys that follow from a salted password.
struct ScramKeys {
    let client: Secret
    let stored: Secret
    let server: Secret

    init(_ mechanism: ScramMechanism, saltedPassword: Secret) {
        func key(_ name: String) -> [UInt8] {
            mechanism.hash.authenticate(Array(name.utf8), key: saltedPassword.exposed)
        }
        client = Secret(key("Client Key"))
        stored = Secret(mechanism.hash.digest(client.exposed))
        server = Secret(key("Server Key"))
    }
}

/// The comma-separated `name=value` pairs of SCRAM's messages.
struct ScramFields {
    private let fields: [(name: Character, value: Substring)]

    /// Returns nil where a pair has another form.
    init?(_ text: some StringProtocol) {
        var fields: [(Character, Substring)] = []
        // By bytes, because a name that begins with a combining mark would join the equals sign.
        for part in text.utf8.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
        {
            guard let name = part.first, part.dropFirst().first == UInt8(ascii: "=") else {
                return nil
            }
            let value = Substring(decoding: part.dropFirst(2), as: UTF8.self)
            fields.append((Character(Unicode.Scalar(name)), value))
        }
        self.fields = fields
    }

    subscript(name: Character) -> Substring? { fields.first { $0.name == name }?.value }
    /// The names in their order.
    var names: [Character] { fields.map(\.name) }
}

internal import ApusPrimitives

/// The server's side of one login by SCRAM.
///
/// States: *new*; *challenged* (salt and nonce are told, the proof is awaited); *over*, right or wrong. Inputs: the
/// client's messages. Outputs: the answer to each, and in the end who it is.
///
/// Somebody who does not exist is challenged, too, with a salt that stays the same for the name, and fails at
/// the last step as with a wrong password. That salt and the iterations imitate a sample. A user
/// whose credential has another form than the sample can still be told to exist.
public struct ScramServer: Sendable {
    public typealias Lookup = @Sendable (String) -> ScramCredential?

    private struct Challenge {
        let user: String
        let credential: ScramCredential
        let exists: Bool
        /// The client's first message without its head, and the answer to it.
        let transcript: String
        let header: String
        /// The client's part, and all of it.
        let nonce: (theirs: String, whole: String)
    }

    private enum State: Sendable {
        case new
        case challenged(Challenge)
        case over
    }

    private let mechanism: ScramMechanism
    private let nonce: String
    private let pepper: Secret
    private let sample: ScramCredential?
    private let lookup: Lookup
    private var state = State.new

    /// - Parameters:
    ///   - nonce: printable, without commas, and never used before.
    ///   - pepper: what salts of users who do not exist are made from; the same as long as the process lives.
    ///   - sample: any real credential of this mechanism, and the same one each time.
    public init(
        _ mechanism: ScramMechanism, nonce: String, pepper: Secret, sample: ScramCredential? = nil,
        lookup: @escaping Lookup
    ) {
        self.mechanism = mechanism
        self.nonce = nonce
        self.pepper = pepper
        self.sample = sample
        self.lookup = lookup
    }

    public enum Step: Sendable {
        case challenge(String)
        /// The user's name, and the last message: the client wants to know that the server knew the password,
        /// too.
        case success(user: String, String)
    }

    public mutating func take(_ message: String) throws(LoginRefused) -> Step {
        switch state {
        case .new: return try begin(message)
        case .challenged(let challenge):
            state = .over
            return try finish(message, challenge)
        case .over: throw LoginRefused("a message after the login was over")
        }
    }

    private mutating func begin(_ message: String) throws(LoginRefused) -> Step {
        // gs2-header: no channel binding, and perhaps another name to act for; then the message proper.
        let parts = message.utf8
            .split(separator: UInt8(ascii: ","), maxSplits: 2, omittingEmptySubsequences: false)
            .map { Substring($0) }
        guard parts.count == 3, parts[0] == "n" || parts[0] == "y",
            let fields = ScramFields(parts[2]),
            fields.names.prefix(2) == ["n", "r"], let name = fields["n"], let theirs = fields["r"],
            !theirs.isEmpty
        else { throw LoginRefused("the first message of \(mechanism.name) is malformed") }
        guard let user = SASLName.unescaped(name), !user.isEmpty else {
            throw LoginRefused("the name in the first message of \(mechanism.name) is malformed")
        }
        guard parts[1].isEmpty || parts[1].utf8.elementsEqual("a=\(name)".utf8) else {
            throw LoginRefused("'\(user)' tried to act as another user, which is not supported")
        }
        let known = lookup(user)
        // Made for every user, so that an unknown one takes no longer.
        let invented = ScramCredential(inventedFor: user, mechanism, pepper: pepper, like: sample)
        let credential = known ?? invented
        let whole = theirs + nonce
        let answer =
            "r=\(whole),s=\(Base64.encode(credential.salt)),i=\(credential.iterations)"
        state = .challenged(
            Challenge(
                user: user, credential: credential, exists: known != nil,
                transcript: "\(parts[2]),\(answer)", header: "\(parts[0]),\(parts[1]),",
                nonce: (String(theirs), String(whole))))
        return .challenge(answer)
    }

    private func finish(_ message: String, _ challenge: Challenge) throws(LoginRefused) -> Step {
        guard let fields = ScramFields(message), fields.names.first == "c",
            fields.names.last == "p",
            let binding = fields["c"].flatMap({ Base64.decode($0) }),
            let proof = fields["p"].flatMap({ Base64.decode($0) }),
            proof.count == mechanism.hash.digestCount
        else { throw LoginRefused("the last message of \(mechanism.name) is malformed") }
        // All of it: a client that takes over another one's challenge knows a part (CVE-2024-56128). librdkafka
        // before 2.6.1, as Debian has it, says its own part twice.
        let nonce = Secret(String(fields["r"] ?? ""))
        let (theirs, whole) = challenge.nonce
        guard Secret(whole).matches(nonce) || Secret(theirs + whole).matches(nonce),
            binding == Array(challenge.header.utf8)
        else {
            throw LoginRefused("the last message of \(mechanism.name) belongs to another login")
        }
        let bare = message.prefix(upTo: message.lastIndex(of: ",") ?? message.startIndex)
        let transcript = Array("\(challenge.transcript),\(bare)".utf8)
        let hash = mechanism.hash
        let signature = hash.authenticate(transcript, key: challenge.credential.storedKey.exposed)
        let key = zip(proof, signature).map { $0 ^ $1 }
        let isRight = Secret(hash.digest(key)).matches(challenge.credential.storedKey)
        guard isRight, challenge.exists else {
            throw LoginRefused("'\(challenge.user)' is unknown, or the password is wrong")
        }
        let server = hash.authenticate(transcript, key: challenge.credential.serverKey.exposed)
        return .success(user: challenge.user, "v=\(Base64.encode(server))")
    }
}

package import ApusPrimitives

/// The client's side of one login, by any mechanism. Performs no I/O.
///
/// After SaslHandshake the caller sends `first` in a SaslAuthenticate request. It gives the bytes
/// of each response without an error code to `take`, until that returns `done`.
package struct ClientLogin: Sendable {
    package enum Step: Sendable {
        /// Send this in another SaslAuthenticate request.
        case send(Bytes)
        case done
    }

    private enum State {
        case sentPassword
        case sentName(ScramClient)
        case sentProof(ScramClient)
        case sentToken
        case tokenRefused(challenge: String)
        case over
    }

    private let opening: Secret
    private var state: State

    /// - Parameter random: the source of SCRAM's nonce.
    /// - Throws: if there is no token, or it cannot be sent.
    package init(_ credentials: ClientCredentials, random: any RandomSource) throws(LoginRefused) {
        switch credentials.kind {
        case .plain(let login):
            opening = Secret(login.message)
            state = .sentPassword
        case .scram(let user, let password):
            let client = ScramClient(
                user: user, password: password, nonce: ScramMechanism.nonce(from: random))
            opening = Secret(client.first)
            state = .sentName(client)
        case .bearer(let token, let extensions):
            opening = try BearerMessage(token: try token(), extensions: extensions).encoded
            state = .sentToken
        }
    }

    package var first: Bytes { Bytes(opening.exposed) }

    /// - Throws: if the login has failed. Close the connection then.
    package mutating func take(_ answer: Bytes) throws(LoginRefused) -> Step {
        let before = state
        state = .over
        guard let text = answer.text else { throw LoginRefused("the server's answer is not UTF-8") }
        switch before {
        case .sentPassword: return .done
        case .sentName(var client):
            let proof = try client.answer(to: text)
            state = .sentProof(client)
            return .send(Bytes(proof))
        case .sentProof(let client):
            try client.check(text)
            return .done
        case .sentToken:
            if text.isEmpty { return .done }
            // RFC 7628, 3.2.3: the client acknowledges the error, then the server fails the login.
            state = .tokenRefused(challenge: quoted(text))
            return .send(Bytes([BearerMessage.separator]))
        case .tokenRefused(let challenge):
            throw LoginRefused("the server refused the token: \(challenge)")
        case .over: throw LoginRefused("an answer after the login was over")
        }
    }
}

internal import ApusPrimitives
package import ApusSecurity
internal import ApusWireProtocol

/// What a cluster tells of one user's password for one mechanism (KIP-554).
package struct UserCredential: Sendable {
    package let user: String
    package let mechanism: ScramMechanism
    package let iterations: Int32

    package init(user: String, mechanism: ScramMechanism, iterations: Int32) {
        self.user = user
        self.mechanism = mechanism
        self.iterations = iterations
    }
}

extension Admin {
    /// The credentials of all users.
    package func credentials() async throws -> [UserCredential] {
        var request = DescribeUserScramCredentialsRequest()
        request.users = nil
        return try await ask(request) { response in
            try ClientError.check(response.errorCode, "users", reason: response.errorMessage)
            return response.results.flatMap { result in
                result.credentialInfos.compactMap { info in
                    ScramMechanism(rawValue: info.mechanism).map {
                        UserCredential(
                            user: result.user, mechanism: $0, iterations: info.iterations)
                    }
                }
            }
        }
    }

    /// Sets a password. Only its salted hash is sent.
    package func set(_ credential: UserCredential, password: Secret) async throws {
        let salt = (0..<24).map { _ in UInt8(truncatingIfNeeded: cluster.world.random.next()) }
        var new = AlterUserScramCredentialsRequest.ScramCredentialUpsertion()
        (new.name, new.mechanism) = (credential.user, credential.mechanism.rawValue)
        (new.salt, new.iterations) = (Bytes(salt), credential.iterations)
        new.saltedPassword = Bytes(
            credential.mechanism.hash.stretch(
                password.exposed, salt: salt, iterations: Int(credential.iterations)))
        var request = AlterUserScramCredentialsRequest()
        request.upsertions = [new]
        try await send(request)
    }

    package func delete(_ credential: UserCredential) async throws {
        var old = AlterUserScramCredentialsRequest.ScramCredentialDeletion()
        (old.name, old.mechanism) = (credential.user, credential.mechanism.rawValue)
        var request = AlterUserScramCredentialsRequest()
        request.deletions = [old]
        try await send(request)
    }

    /// Kafka takes one change of a user in a request.
    private func send(_ request: AlterUserScramCredentialsRequest) async throws {
        try await change { _ in
            request
        } _: { response in
            try Self.expect(1, in: response.results, about: "users")
            for result in response.results {
                try ClientError.check(
                    result.errorCode, "user \"\(result.user)\"", reason: result.errorMessage)
            }
        }
    }
}

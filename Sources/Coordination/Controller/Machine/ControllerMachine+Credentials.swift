internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

extension ControllerMachine {
    /// AlterUserScramCredentials (KIP-554). A user that is named twice is refused, and nothing of it done.
    ///
    /// - Parameter makeKeys: of a mechanism and a salted password, what a server keeps: the stored key and the
    ///   server's; nil for a mechanism that there is not.
    package func alterScramCredentials(
        _ request: AlterUserScramCredentialsRequest,
        makeKeys: (Int8, Bytes) -> (stored: Bytes, server: Bytes)?
    ) -> Decision<AlterUserScramCredentialsResponse> {
        var (response, records) = (AlterUserScramCredentialsResponse(), [MetadataRecord]())
        let named =
            request.deletions.map { Named($0.name, $0.mechanism) }
            + request.upsertions.map { Named($0.name, $0.mechanism) }
        let repeated = Dictionary(grouping: named) { $0 }.filter { $0.value.count > 1 }.keys
        let twice = Set(repeated.map(\.user))
        var refusals: [ExactString: Refusal] = [:]
        for user in twice {
            refusals[user] = Refusal(
                .duplicateResource, "The user is named twice for one mechanism.")
        }
        func check(_ user: String, _ body: () throws(Refusal) -> MetadataRecord) {
            if refusals[user] != nil { return }
            do throws(Refusal) { records.append(try body()) } catch { refusals[user] = error }
        }
        for deletion in request.deletions {
            check(deletion.name) { () throws(Refusal) in
                guard image.scramCredential(of: deletion.name, mechanism: deletion.mechanism) != nil
                else {
                    throw Refusal(.resourceNotFound, "The user has no such credential.")
                }
                var record = RemoveUserScramCredentialRecord()
                (record.name, record.mechanism) = (deletion.name, deletion.mechanism)
                return .removeUserScramCredential(record)
            }
        }
        for upsertion in request.upsertions {
            check(upsertion.name) { () throws(Refusal) in
                .userScramCredential(try Self.record(upsertion, makeKeys))
            }
        }
        var seen: Set<ExactString> = []
        for user in named.map(\.user) where seen.insert(user).inserted {
            var result = AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult()
            result.user = user.text
            if let refusal = refusals[user] {
                (result.errorCode, result.errorMessage) = (refusal.code.rawValue, refusal.message)
            }
            response.results.append(result)
        }
        // Another change of the same user was fine, and is not done either.
        records.removeAll { record in
            switch record {
            case .userScramCredential(let one): refusals[one.name] != nil
            case .removeUserScramCredential(let one): refusals[one.name] != nil
            default: false
            }
        }
        return Decision(response, records: records, isAtomic: false)
    }

    private struct Named: Hashable {
        let user: ExactString
        let mechanism: Int8

        init(_ user: String, _ mechanism: Int8) {
            self.user = user.exact
            self.mechanism = mechanism
        }
    }

    private static func record(
        _ upsertion: AlterUserScramCredentialsRequest.ScramCredentialUpsertion,
        _ makeKeys: (Int8, Bytes) -> (stored: Bytes, server: Bytes)?
    ) throws(Refusal) -> UserScramCredentialRecord {
        guard !upsertion.name.isEmpty, upsertion.name.utf8.count <= MetadataLogCodec.stringLimit
        else {
            throw Refusal(.unacceptableCredential, "The user name must not be empty.")
        }
        guard let keys = makeKeys(upsertion.mechanism, upsertion.saltedPassword) else {
            throw Refusal(
                .unsupportedSaslMechanism, "There is no SCRAM mechanism \(upsertion.mechanism).")
        }
        guard (4096...16384).contains(upsertion.iterations) else {
            throw Refusal(
                .unacceptableCredential,
                "The iteration count must be from 4096 to 16384, not \(upsertion.iterations).")
        }
        guard !upsertion.salt.isEmpty, upsertion.salt.count <= 1024,
            !upsertion.saltedPassword.isEmpty
        else { throw Refusal(.unacceptableCredential, "Salt and salted password are expected.") }
        var record = UserScramCredentialRecord()
        (record.name, record.mechanism) = (upsertion.name, upsertion.mechanism)
        (record.salt, record.iterations) = (upsertion.salt, upsertion.iterations)
        (record.storedKey, record.serverKey) = keys
        return record
    }
}

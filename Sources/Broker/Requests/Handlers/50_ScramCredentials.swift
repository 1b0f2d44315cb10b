package import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSecurity
package import ApusWireProtocol

/// DescribeUserScramCredentials, version 0 (KIP-554): who can log in by SCRAM, and nothing of the passwords.
struct DescribeUserScramCredentialsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let view: CurrentView

    /// It looks at all that the cluster has.
    func isLarge(_: DescribeUserScramCredentialsRequest, version _: Int16) -> Bool { true }

    func handle(
        _ request: DescribeUserScramCredentialsRequest,
        _ call: Call<DescribeUserScramCredentialsResponse>
    ) {
        typealias Result =
            DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult
        var byUser: [ExactString: Result] = [:]
        for credential in view.now.image.scramCredentials {
            var info = DescribeUserScramCredentialsResponse.CredentialInfo()
            (info.mechanism, info.iterations) = (credential.mechanism, credential.iterations)
            byUser[credential.name, default: Result()].credentialInfos.append(info)
        }
        // None named, as null, stands for all.
        let asked = request.users?.map(\.name) ?? []
        let names = asked.isEmpty ? byUser.keys.sortedTexts : asked.distinct
        var response = DescribeUserScramCredentialsResponse()
        response.results = names.map { name in
            var result = byUser[name] ?? Result()
            result.user = name
            if result.credentialInfos.isEmpty {
                result.errorCode = ErrorCode.resourceNotFound.rawValue
                result.errorMessage = "There is no SCRAM credential of user '\(name)'."
            }
            return result
        }
        call.answer(response)
    }
}

/// AlterUserScramCredentials, version 0 (KIP-554): a user gets a password, or loses one.
extension AlterUserScramCredentialsRequest: ForwardedRequest {
    package func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<AlterUserScramCredentialsResponse> {
        machine.alterScramCredentials(self) { mechanism, salted in
            guard let mechanism = ScramMechanism(rawValue: mechanism) else { return nil }
            let credential = ScramCredential(
                mechanism, saltedPassword: Secret(salted.array), salt: [], iterations: 0)
            return (
                Bytes(credential.storedKey.exposed), Bytes(credential.serverKey.exposed)
            )
        }
    }

    package func refused(_ refusal: Refusal) -> AlterUserScramCredentialsResponse {
        let users = (deletions.map(\.name) + upsertions.map(\.name)).distinct
        return .with { $0.results = refusal.each(of: users) { $0.user = $1 } }
    }
}

extension AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult: CodedResult {}

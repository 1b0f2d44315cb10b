internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

extension ConsoleCall {
    /// Sets or deletes a user's credentials for all mechanisms, and stops at the first that fails.
    ///
    /// A broker takes one change of a user in a request. The page cannot send them one by one: the
    /// first change of a user's own password ends the session, and the old one would stay valid for
    /// the other mechanism.
    func alterCredentials(_ whole: AlterUserScramCredentialsRequest) throws(HTTPRefusal) {
        let limit = ScramMechanism.allCases.count
        guard (1...limit).contains(whole.deletions.count + whole.upsertions.count) else {
            throw HTTPRefusal(.badRequest, "A request must change from 1 to \(limit) credentials.")
        }
        var rest = whole
        var first = AlterUserScramCredentialsRequest()
        if rest.deletions.isEmpty {
            first.upsertions = [rest.upsertions.removeFirst()]
        } else {
            first.deletions = [rest.deletions.removeFirst()]
        }
        ask(first, version: 0, of: nil) { [rest] response in
            let isLast = rest.deletions.isEmpty && rest.upsertions.isEmpty
            if isLast || response.results.contains(where: { $0.errorCode != 0 }) {
                return reply(Reply(response, version: 0))
            }
            try alterCredentials(rest)
        }
    }
}

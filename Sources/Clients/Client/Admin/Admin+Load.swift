internal import ApusPrimitives
package import ApusWireProtocol

extension Admin {
    /// What each broker's clients have lately done. The failure of a broker that is not Apus is `unsupported`.
    package func clientLoads() async throws -> (
        elements: [DescribeClientLoadResponse], failures: [ClientError]
    ) {
        let deadline = self.deadline
        return try await askBrokers(needsBrokers: true, by: deadline) {
            share -> Outcome<[DescribeClientLoadResponse]> in
            let response = try await share.connection.call(
                DescribeClientLoadRequest(), by: deadline)
            try ClientError.check(
                response.errorCode, "the clients of broker \(share.broker)",
                reason: response.errorMessage)
            return .success([response])
        }
    }
}

package import ApusPrimitives
package import ApusWireProtocol

extension Admin {
    /// How long a broker waits for a check before it says that it is still running, in milliseconds.
    private static let verifyWait: Int32 = 2000

    /// Gives nil while the broker is still at it. The same request then waits for it again.
    package func verifyArchive(_ request: VerifyArchiveRequest, at broker: BrokerID) async throws
        -> VerifyArchiveResponse?
    {
        var request = request
        request.timeoutMs = min(Self.verifyWait, cluster.requestTimeout(by: deadline) / 2)
        do {
            return try await ask(request, at: broker) { response in
                if response.errorCode == ErrorCode.requestTimedOut.rawValue { return nil }
                if let reason = response.errorMessage { throw ClientError.invalid(reason) }
                try ClientError.check(response.errorCode, "the archive")
                return response
            }
        } catch let error as ClientError where error.isUnsupported {
            throw ClientError.invalid(
                "broker \(broker) cannot verify an archive; it must run Apus 0.4 or later with "
                    + "remote.storage.url")
        }
    }
}

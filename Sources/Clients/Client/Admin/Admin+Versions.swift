internal import ApusConnections
package import ApusPrimitives
internal import ApusWireProtocol

/// The versions of one API that a broker supports.
package struct SupportedAPI: Sendable {
    package let broker: BrokerID
    package let key: Int16
    package let name: String
    package let oldest: Int16
    package let newest: Int16
}

extension Admin {
    /// The APIs of every broker that responds, and the errors of the others.
    package func supportedAPIs() async throws -> (elements: [SupportedAPI], failures: [ClientError])
    {
        let deadline = deadline
        return try await askBrokers { share in
            let response = try await share.connection.call(
                ApiVersionsRequest.ofThisProgram, by: deadline)
            if let error = ClientError(response.errorCode, "ApiVersions") { return .failure(error) }
            return .success(
                response.apiKeys.map { api in
                    SupportedAPI(
                        broker: share.broker, key: api.apiKey,
                        name: APIKey(rawValue: api.apiKey).name, oldest: api.minVersion,
                        newest: api.maxVersion)
                })
        }
    }
}

package import ApusNetworking
package import ApusPrimitives

/// An address of a token issuer, with the TLS settings for it.
///
/// As in Kafka, those are options of the login module in `sasl.jaas.config`. The settings for
/// brokers do not apply. Without options the system's authorities are trusted.
package struct IssuerEndpoint: Sendable {
    package let address: HTTPAddress
    private let tls: TLSContext?

    /// Reads the stores. Blocks.
    ///
    /// - Parameter option: the login module's option for a name such as `ssl.truststore.location`.
    package init(_ url: String, files: any FileSystem, _ option: (String) -> String?) throws {
        address = try HTTPAddress(url)
        tls =
            address.isEncrypted
            ? try TLSContext(TLSSettings(isServer: false, files: files, option)) : nil
    }

    /// Sends a GET, or a POST if there is a form. Otherwise as `Network.get`.
    package func request(
        _ form: HTTPForm? = nil, over network: any Network, on loop: any EventLoop, byteLimit: Int,
        timeoutMilliseconds: Int64,
        completion: @escaping @Sendable (Result<Bytes, HTTPFailure>) -> Void
    ) {
        network.get(
            address, posting: form, tls: tls, on: loop, byteLimit: byteLimit,
            timeoutMilliseconds: timeoutMilliseconds
        ) { completion($0.mapError { Self.withAdvice($0, sentCredentials: form != nil) }) }
    }

    private static func withAdvice(_ failure: HTTPFailure, sentCredentials: Bool) -> HTTPFailure {
        var advice = ""
        if sentCredentials, [400, 401, 403].contains(failure.status) {
            advice = "; check the client id, the secret and the scope"
        } else if failure.description.split(whereSeparator: { " ()".contains($0) })
            .contains(where: { $0.hasPrefix("ssl.") })
        {
            advice = "; for an issuer, that is an option in sasl.jaas.config"
        }
        return HTTPFailure(
            failure.description + advice, cause: failure.cause, status: failure.status)
    }
}

internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
package import ApusWireProtocol

/// SaslHandshake, versions 0 and 1, and SaslAuthenticate, 0 to 2, where nobody has to log in: on a listener without
/// SASL. Elsewhere `ClientSession` answers them.
struct UnexpectedLoginHandler<Request: GuardedRequest>: RequestHandler
where Request.Response: RefusableResponse {
    static var versions: ClosedRange<Int16> { Request.versions }

    func handle(_: Request, _ call: Call<Request.Response>) {
        let (connection, log) = (call.connection, call.rules.peerLog)
        connection.loop.enter {
            log.write(
                .warn, at: connection.loop.now,
                "\(connection.peer) tried SASL, which \(connection.listenerName) does not "
                    + "use: set security.protocol=PLAINTEXT (or SSL) in the client")
        }
        call.answer(.error(.illegalSaslState))
    }
}

extension SaslHandshakeResponse: RefusableResponse {}
extension SaslAuthenticateResponse: RefusableResponse {}

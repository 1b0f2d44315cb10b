package import ApusNetworking

/// What an HTTP listener serves. Called on the connection's loop.
package protocol HTTPService: Sendable {
    /// A request with a longer body is refused, unless the service takes it over.
    static var bodyLimit: Int { get }
    /// The same for the request line and the header fields together.
    static var headLimit: Int { get }

    /// Calls `completion` once, on any thread. A call before this function returns is the fastest.
    func respond(
        to request: HTTPRequest, on connection: any Connection,
        _ completion: @escaping @Sendable (HTTPResponse) -> Void)

    /// Asked when a request's head has arrived. If it returns a function, that gets the request in place of
    /// `respond`, at once and without the body.
    func takeOver(_ head: HTTPRequest) -> ((HTTPExchange) -> Void)?

    /// The response to a request that is malformed or too slow, or nil to send none. The connection then closes,
    /// because nobody knows where the next request begins.
    func response(to refusal: HTTPRefusal, on connection: any Connection) -> HTTPResponse?

    func closed(_ connection: any Connection)
}

extension HTTPService {
    package static var headLimit: Int { HTTPRequestParser.usualHeadLimit }
    package func takeOver(_: HTTPRequest) -> ((HTTPExchange) -> Void)? { nil }
}

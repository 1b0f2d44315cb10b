package import ApusCoordination
internal import ApusNetworking
internal import ApusWireProtocol

/// A client's request that a broker only carries to the active controller.
protocol ForwardedRequest: ControllerRequest, GuardedRequest {
    /// The versions that brokers serve.
    static var forwardedVersions: ClosedRange<Int16> { get }
}

extension ForwardedRequest {
    static var forwardedVersions: ClosedRange<Int16> { versions }
}

/// Carries a client's request to the active controller, and its response back.
struct ForwardingHandler<Request: ForwardedRequest>: RequestHandler {
    static var versions: ClosedRange<Int16> { Request.forwardedVersions }

    let controller: any ControllerAccess

    func handle(_ request: Request, _ call: Call<Request.Response>) {
        controller.forward(request, call)
    }
}

extension Call {
    package var client: RequestOrigin.Client {
        .init(principal: head.principal, address: connection.peerAddress, id: head.clientID)
    }
}

extension ControllerAccess {
    /// Carries a client's request to the controller and its response back.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func forward<Request: ControllerRequest>(_ request: Request, _ call: Call<Request.Response>) {
        self.call(request, from: RequestOrigin(version: call.version, client: call.client)) {
            result in
            switch result {
            case .success(let response): call.answer(response)
            case .failure(let refusal): call.answer(request.refused(refusal))
            }
        }
    }

    /// The route by which a broker forwards a request.
    func route<Request: ForwardedRequest>(_: Request.Type) -> Route {
        Route(ForwardingHandler<Request>(controller: self))
    }
}

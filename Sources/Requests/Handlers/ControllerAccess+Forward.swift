package import ApusCoordination
internal import ApusNetworking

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
}

package import ApusCoordination
package import ApusWireProtocol

/// IncrementalAlterConfigs, versions 0 and 1 (KIP-339): set, delete, append to and subtract from
/// settings of topics, brokers and single groups (KIP-848). Topic settings take effect before the
/// answer goes out, those of a group with each member's next heartbeat.
struct IncrementalAlterConfigsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1

    let controller: any ControllerAccess

    func handle(
        _ request: IncrementalAlterConfigsRequest, _ call: Call<IncrementalAlterConfigsResponse>
    ) {
        controller.forward(request, call)
    }
}

extension IncrementalAlterConfigsRequest: ControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from origin: RequestOrigin
    ) -> Decision<IncrementalAlterConfigsResponse> {
        machine.incrementalAlterConfigs(self)
    }

    package func refused(_ refusal: Refusal) -> IncrementalAlterConfigsResponse {
        var response = IncrementalAlterConfigsResponse()
        response.responses = refusal.each(of: resources) { result, resource in
            (result.resourceType, result.resourceName) =
                (resource.resourceType, resource.resourceName)
        }
        return response
    }
}

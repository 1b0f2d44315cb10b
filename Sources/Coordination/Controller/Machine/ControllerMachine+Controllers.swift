internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ControllerMachine {
    /// Notes what a controller of the quorum can work with and where it is reached (KIP-919). It
    /// registers once in its life; a repeated registration takes the place of the first.
    package func registerController(
        _ request: ControllerRegistrationRequest
    ) -> Decision<ControllerRegistrationResponse> {
        var response = ControllerRegistrationResponse()
        do throws(Refusal) {
            try check(request)
        } catch {
            (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
            return Decision(response)
        }
        var record = RegisterControllerRecord()
        record.controllerId = request.controllerId
        record.incarnationId = request.incarnationId
        record.zkMigrationReady = request.zkMigrationReady
        record.endPoints = request.listeners.map { .init($0.endpoint) }
        record.features = request.features.map { .init($0.range) }
        let admission = recordsAdmitting(request.features.map(\.range))
        return Decision(response, records: admission + [.registerController(record)])
    }

    /// Removes the registration of a controller that is not a voter (KIP-1312).
    ///
    /// - Parameter forwarding: as for `unregisterBroker`.
    package func unregisterController(
        _ request: UnregisterControllerRequest, _ context: DecisionContext,
        forwarding: Forwarding? = nil
    ) -> Decision<UnregisterControllerResponse> {
        var response = UnregisterControllerResponse()
        response.errorMessage = nil
        let id = BrokerID(request.controllerId)
        let registered = image.controllers[id]?.incarnationID
        do throws(Refusal) {
            if id == context.controller || context.otherVoters().contains(id) {
                throw Refusal(
                    .invalidRequest, "Controller \(id) is a voter. Remove it from the quorum first."
                )
            }
            try require(.withControllerUnregistration, for: "Unregistering a controller")
            if let target = forwarding?.targets["\(id)"], target != registered {
                return Decision(response)
            }
            if registered == nil {
                throw Refusal(.controllerIdNotRegistered, "Controller \(id) is not registered.")
            }
        } catch {
            (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
            return Decision(response)
        }
        return Decision(
            response, records: [.unregisterController(.with { $0.controllerId = id.rawValue })])
    }

    private func require(_ version: MetadataVersion, for action: String) throws(Refusal) {
        if image.metadataVersion >= version { return }
        throw Refusal(
            .unsupportedVersion,
            "\(action) needs metadata.version \(version); the cluster is at "
                + "\(image.metadataVersion).")
    }

    private func check(_ request: ControllerRegistrationRequest) throws(Refusal) {
        try require(.withControllers, for: "Controller registration")
        let texts = request.listeners.flatMap { [$0.name, $0.host] } + request.features.map(\.name)
        guard request.controllerId >= 0,
            texts.allSatisfy({ $0.utf8.count <= MetadataLogCodec.stringLimit })
        else {
            throw Refusal(.invalidRequest, "Invalid controller registration.")
        }
    }
}

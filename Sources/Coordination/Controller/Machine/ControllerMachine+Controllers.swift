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

    private func check(_ request: ControllerRegistrationRequest) throws(Refusal) {
        guard image.metadataVersion.hasControllers else {
            throw Refusal(
                .unsupportedVersion,
                "Controller registration needs metadata.version "
                    + "\(MetadataVersion.withControllers); the cluster is at "
                    + "\(image.metadataVersion).")
        }
        let texts = request.listeners.flatMap { [$0.name, $0.host] } + request.features.map(\.name)
        guard request.controllerId >= 0,
            texts.allSatisfy({ $0.utf8.count <= MetadataLogCodec.stringLimit })
        else {
            throw Refusal(.invalidRequest, "Invalid controller registration.")
        }
    }
}

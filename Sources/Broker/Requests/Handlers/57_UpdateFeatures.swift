package import ApusCoordination
package import ApusWireProtocol

/// UpdateFeatures, versions 0 to 2 (KIP-584, KIP-778): the cluster begins to use what all of its nodes can
/// do, `metadata.version` among it, or stops using it. All that is named, or nothing, in every version.
extension UpdateFeaturesRequest: ForwardedRequest {
    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<UpdateFeaturesResponse> { machine.updateFeatures(self, context) }

    package func refused(_ refusal: Refusal) -> UpdateFeaturesResponse { response(refusal) }

    package var limitMilliseconds: Int64 { max(Int64(timeoutMs), 1000) }
}

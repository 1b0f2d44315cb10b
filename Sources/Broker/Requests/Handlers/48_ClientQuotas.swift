package import ApusCoordination
internal import ApusMetadata
internal import ApusReplication
package import ApusWireProtocol

/// DescribeClientQuotas, versions 0 and 1 (KIP-546): the quotas that are set, not those that follow from defaults.
struct DescribeClientQuotasHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...1

    let view: CurrentView

    /// It looks at all that the cluster has.
    func isLarge(_: DescribeClientQuotasRequest, version _: Int16) -> Bool { true }

    func handle(_ request: DescribeClientQuotasRequest, _ call: Call<DescribeClientQuotasResponse>)
    {
        call.answer(view.now.image.clientQuotas.describe(request))
    }
}

/// AlterClientQuotas, versions 0 and 1 (KIP-546). A quota counts from the next request on.
extension AlterClientQuotasRequest: ForwardedRequest {
    package func decide(_ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin)
        -> Decision<AlterClientQuotasResponse>
    { machine.alterClientQuotas(self) }

    package func refused(_ refusal: Refusal) -> AlterClientQuotasResponse {
        .refusal(refusal, of: self)
    }
}

package import ApusCoordination
internal import ApusMetadata
package import ApusWireProtocol

/// CreateAcls and DeleteAcls, versions 1 to 3: access rules are made, or those that match filters taken away.
/// Without an authorizer nobody would act on them: SECURITY_DISABLED.
struct AccessRuleHandler<Request: ControllerRequest & GuardedRequest>: RequestHandler {
    static var versions: ClosedRange<Int16> { 1...3 }

    let controller: any ControllerAccess
    let isGuarded: Bool

    func handle(_ request: Request, _ call: Call<Request.Response>) {
        if !isGuarded { return call.answer(request.refused(.withoutAuthorizer)) }
        controller.forward(request, call)
    }
}

extension CreateAclsRequest: ControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<CreateAclsResponse> { machine.createAcls(self, context) }

    package func refused(_ refusal: Refusal) -> CreateAclsResponse {
        .with { $0.results = refusal.each(of: creations) { _, _ in } }
    }
}

extension DeleteAclsRequest: ControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<DeleteAclsResponse> { machine.deleteAcls(self) }

    package func refused(_ refusal: Refusal) -> DeleteAclsResponse {
        .with { $0.filterResults = refusal.each(of: filters) { _, _ in } }
    }
}

extension CreateAclsResponse.AclCreationResult: CodedResult {}
extension DeleteAclsResponse.DeleteAclsFilterResult: CodedResult {}

extension Route {
    /// DescribeAcls, CreateAcls and DeleteAcls, which brokers and controllers both serve.
    static func ofAccessRules(
        _ controller: any ControllerAccess, isGuarded: Bool,
        image: @escaping @Sendable () -> MetadataImage
    ) -> [Route] {
        [
            Route(DescribeAclsHandler(image: image, isGuarded: isGuarded)),
            Route(
                AccessRuleHandler<CreateAclsRequest>(controller: controller, isGuarded: isGuarded)),
            Route(
                AccessRuleHandler<DeleteAclsRequest>(controller: controller, isGuarded: isGuarded)),
        ]
    }
}

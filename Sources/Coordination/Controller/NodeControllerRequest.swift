internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// A request that a node sends to the controller on its own behalf. It may be sent twice.
protocol NodeControllerRequest: ControllerRequest {}

extension NodeControllerRequest {
    /// A connection that died silently is replaced before a session of the default length is over.
    package static var answerMilliseconds: Int64 { 5000 }
}

extension BrokerRegistrationRequest: NodeControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<BrokerRegistrationResponse> { machine.registerBroker(self, context) }
}

extension BrokerHeartbeatRequest: NodeControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<BrokerHeartbeatResponse> {
        machine.brokerHeartbeat(self, doubtful: context.doubtful)
    }

    package func livingBroker(_ response: BrokerHeartbeatResponse) -> BrokerID? {
        wantShutDown || wantFence && response.isFenced || response.errorCode != 0
            ? nil : BrokerID(brokerId)
    }
    package var isPlanned: Bool { wantShutDown }
    // The next one says the same.
    package var limitMilliseconds: Int64 { 5000 }
}

extension AllocateProducerIdsRequest: NodeControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<AllocateProducerIdsResponse> { machine.allocateProducerIds(self) }
}

extension AssignReplicasToDirsRequest: NodeControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<AssignReplicasToDirsResponse> { machine.assignReplicasToDirs(self) }
}

extension AlterPartitionRequest: NodeControllerRequest {
    /// Earlier ones name topics, not their ids.
    package static var servedVersions: ClosedRange<Int16> { 2...versions.upperBound }
    /// A replica that joins may end a reassignment. One that withdraws is in trouble, unless its broker stops.
    package var isPlanned: Bool {
        isStopping || !topics.contains { $0.partitions.contains(where: \.isWithdrawal) }
    }

    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<AlterPartitionResponse> {
        machine.alterPartition(self, doubtful: context.doubtful)
    }
}

extension AlterArchivesRequest: NodeControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<AlterArchivesResponse> { machine.alterArchives(self) }
}

extension AlterArchiveFolderResponse: CodedResult {}

extension AlterArchiveFolderRequest: NodeControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<AlterArchiveFolderResponse> { machine.alterArchiveFolder(self, context) }
}

extension AlterStandbyResponse: CodedResult {}

extension AlterStandbyRequest: NodeControllerRequest {
    // Its sender tries again with what it knows by then.
    package var limitMilliseconds: Int64 { 10_000 }

    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<AlterStandbyResponse> { machine.alterStandby(self, context) }
}

extension ControllerRegistrationRequest: NodeControllerRequest {
    package func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<ControllerRegistrationResponse> { machine.registerController(self) }
}

/// The answer of a controller, with one error code for all that was asked.
package protocol CodedResponse: RefusableResponse {}

extension BrokerRegistrationResponse: CodedResponse {}
extension BrokerHeartbeatResponse: CodedResponse {}
extension AllocateProducerIdsResponse: CodedResponse {}
extension AssignReplicasToDirsResponse: CodedResponse {}
extension AlterPartitionResponse: CodedResponse {}
extension AlterArchivesResponse: CodedResponse {}
extension ControllerRegistrationResponse: CodedResponse {}

extension ControllerRequest where Response: CodedResponse {
    package func refused(_ refusal: Refusal) -> Response { .error(refusal.code) }
}

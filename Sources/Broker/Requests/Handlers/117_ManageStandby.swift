internal import ApusMetadata
internal import ApusNetworking
internal import ApusReplication
internal import ApusSecurity
internal import ApusSettings
package import ApusWireProtocol

/// What a broker does for the operator of a standby, and for the standby of this cluster.
package protocol StandbyAdministration: Sendable {
    /// Calls `answer` once, from any thread.
    ///
    /// - Parameter mayReadCredentials: the client is a super user, and its connection has TLS.
    func manage(
        _ request: ManageStandbyRequest, mayReadCredentials: Bool,
        _ answer: @escaping @Sendable (ManageStandbyResponse) -> Void)

    /// nil unless this broker is the keeper. Does not block.
    var keeperStatus: ManageStandbyResponse? { get }
    /// Does not block.
    var troubles: [BrokerTrouble] { get }
}

/// ManageStandby, version 0: `apus standby`, and what a standby asks of its source. Kafka has no such request.
struct ManageStandbyHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let standby: any StandbyAdministration
    let view: CurrentView

    func handle(_ request: ManageStandbyRequest, _ call: Call<ManageStandbyResponse>) {
        let listener = view.now.settings.addresses.securityProtocol(
            of: call.connection.listenerName)
        let isSuperUser = call.rules.access?.policy.superUsers.contains(call.head.principal) == true
        standby.manage(request, mayReadCredentials: isSuperUser && listener.isEncrypted) {
            call.answer($0)
        }
    }
}

extension ManageStandbyRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<ManageStandbyResponse> {
        switch StandbyCommand(rawValue: command) {
        case .describe?, .inspect?:
            guard access.allows(.describe, .cluster) else { return access.require(.describe) }
            return .partly { $0.topics.removeAll { !access.allows(.describe, .topic($0.name)) } }
        // A point shows every topic and group, and lets commits wait.
        case .describeSource?, .takePoint?: return access.require(.clusterAction)
        case .start?, .promote?, .handOver?, nil: return access.require(.alter)
        }
    }
}

extension AlterStandbyRequest: ClusterChange {
    static var wish: AccessOperation { .clusterAction }
}

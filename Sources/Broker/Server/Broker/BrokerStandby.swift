internal import ApusConnections
internal import ApusCoordination
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusStandby
internal import ApusWireProtocol

/// Connects a broker's `StandbyService` to its other parts.
struct BrokerStandby: StandbyAdministration {
    let tasks: StandbyTasks
    private let service: StandbyService

    init(
        _ view: CurrentView, _ coordinators: Coordinators, _ storage: Storage,
        _ controller: ControllerChannel, _ network: PeerNetwork
    ) {
        let tasks = StandbyTasks(
            view: view, coordinators: coordinators, storage: storage, network: network)
        self.tasks = tasks
        service = StandbyService(
            Site(
                view: view, world: storage.world, network: network.sockets,
                nodeUser: { tasks.nodeUser }, alter: { controller.ask($0, $1) },
                send: { tasks.send($0, to: $1, $2) }))
    }

    func metadataChanged() { service.metadataChanged() }

    func stop(_ done: @escaping @Sendable () -> Void) {
        service.stop { [tasks] in
            tasks.stop()
            done()
        }
    }

    func manage(
        _ request: ManageStandbyRequest, mayReadCredentials: Bool,
        _ answer: @escaping @Sendable (ManageStandbyResponse) -> Void
    ) {
        service.manage(request, mayReadCredentials: mayReadCredentials, answer)
    }

    var keeperStatus: ManageStandbyResponse? { service.keeperStatus }
    var troubles: [BrokerTrouble] { service.troubles }
}

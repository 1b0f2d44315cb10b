package import ApusCoordination
package import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// FindCluster, version 0, on the listeners for controllers: whether this controller belongs to a cluster,
/// and who founded it. Kafka has no such request: its nodes are formatted by hand.
struct FindClusterHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    typealias Reply = @Sendable (FoundingAnswer) -> Void

    /// Gets who asks. Calls back once, or never where nothing may be said for now.
    let answer: @Sendable (BrokerID, @escaping Reply) -> Void

    func handle(_ request: FindClusterRequest, _ call: Call<FindClusterResponse>) {
        answer(BrokerID(request.nodeId)) { call.answer(FindClusterResponse($0)) }
    }
}

extension QuorumDriver {
    /// The cluster that this node belongs to. On the loop.
    ///
    /// - Parameter founders: those of the snapshot with which this node's log began.
    package func cluster(foundedBy founders: VoterSet) -> FoundCluster {
        FoundCluster(
            id: log.clusterID, founders: founders, kraftVersion: machine.log.voters.kraftVersion,
            hasLeader: machine.hasLeader(at: loop.now) && machine.highWatermark != nil)
    }
}

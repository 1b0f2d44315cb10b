internal import ApusConnections
package import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// DescribeQuorum, versions 0 to 2 (KIP-836, KIP-853): who leads the metadata quorum, and how far each
/// voter and observer is. Only the leader knows: a broker asks it, and another controller says who it is.
///
/// Unlike Kafka's, `nodes` also has the observers whose seats are vacant since they lost their disks.
struct DescribeQuorumHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2

    /// How long a broker waits for the leader, in milliseconds.
    private static let patience: Int64 = 5000

    let quorum: QuorumDriver
    /// nil on the listeners for controllers.
    let peers: QuorumPeers?

    func handle(_ request: DescribeQuorumRequest, _ call: Call<DescribeQuorumResponse>) {
        quorum.loop.execute {
            let machine = quorum.machine
            if case .leader = machine.role { return call.answer(quorum.description) }
            guard let leader = machine.knownLeader, let link = peers?.link(to: leader) else {
                return call.answer(quorum.description)
            }
            link.call(request, within: Self.patience) { result in
                switch result {
                case .success(let response): call.answer(response)
                case .failure: call.answer(quorum.description)
                }
            }
        }
    }
}

extension QuorumDriver {
    /// On the loop.
    package var description: DescribeQuorumResponse {
        var partition = DescribeQuorumResponse.PartitionData()
        partition.leaderId = (machine.knownLeader?.id ?? BrokerID.none).rawValue
        partition.leaderEpoch = machine.epoch.rawValue
        partition.highWatermark = (machine.highWatermark ?? Offset.none).rawValue
        partition.errorMessage = nil
        if case .leader(let leader) = machine.role {
            let own = machine.settings.replica
            let wall = log.world.clock.wall().rawValue
            let state = { (replica: QuorumReplica) in
                var state = DescribeQuorumResponse.ReplicaState()
                state.replicaId = replica.id.rawValue
                state.replicaDirectoryId = replica.directoryID
                if replica.id == own.id {
                    state.logEndOffset = self.machine.log.end.rawValue
                    (state.lastFetchTimestamp, state.lastCaughtUpTimestamp) = (wall, wall)
                } else if let progress = leader.replicas[replica] {
                    let since = { (time: MonotonicTime) in
                        wall - self.loop.now.milliseconds(since: time)
                    }
                    state.logEndOffset = progress.end.rawValue
                    state.lastFetchTimestamp = since(progress.lastFetch)
                    state.lastCaughtUpTimestamp = progress.lastCaughtUp.map(since) ?? -1
                } else {
                    state.logEndOffset = -1
                }
                return state
            }
            let voters = machine.voters
            partition.currentVoters = voters.replicas.map(state)
            partition.observers = machine.observers(at: loop.now).map(state)
        } else {
            partition.errorCode = ErrorCode.notLeaderOrFollower.rawValue
        }
        var topic = DescribeQuorumResponse.TopicData()
        topic.topicName = TopicName.clusterMetadata
        topic.partitions = [partition]
        var response = DescribeQuorumResponse()
        response.errorMessage = nil
        response.topics = [topic]
        let seats = machine.observers(at: loop.now).compactMap(machine.log.voters.vacatedSeat)
        // One node may observe with two disks in a row.
        let vacated = Set(seats.map(\.id)).sorted().compactMap { id in seats.first { $0.id == id } }
        response.nodes = (machine.voters.voters + vacated).messages { node, voter in
            node.nodeId = voter.id.rawValue
            node.listeners = voter.endpoints.messages { listener, endpoint in
                (listener.name, listener.host, listener.port) =
                    (endpoint.name, endpoint.host, endpoint.port)
            }
            let moved = machine.unrecordedEndpoints(of: voter, at: loop.now)?.first
            node.unrecordedAddress = moved.map { "\(Endpoint(host: $0.host, port: $0.port))" }
        }
        return response
    }
}

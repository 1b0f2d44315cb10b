internal import ApusNetworking
package import ApusPrimitives
internal import ApusWireProtocol

/// A controller as `controller.quorum.voters` names one, `ID@HOST:PORT`: where other controllers reach it.
package struct ControllerAddress: Sendable {
    package let id: BrokerID
    let endpoint: Endpoint

    package init?(_ text: String) {
        let parts = text.split(separator: "@", maxSplits: 1).map(String.init)
        guard parts.count == 2, let id = Int32(parts[0]), id >= 0, parts[1].contains(":"),
            !parts[1].hasSuffix("]"), let address = BootstrapServers(parts[1])?.endpoints,
            address.count == 1
        else { return nil }
        self.id = BrokerID(id)
        endpoint = address[0]
    }

    fileprivate init(_ controller: DescribeClusterResponse.DescribeClusterBroker) {
        id = BrokerID(controller.brokerId)
        endpoint = Endpoint(host: controller.host, port: UInt16(clamping: controller.port))
    }
}

/// Changes of who votes in the metadata quorum (KIP-853).
extension Admin {
    /// Makes a controller a voter that follows the quorum without a vote. Waits until it has everything
    /// that the leader has.
    package func addVoter(_ controller: ControllerAddress) async throws {
        let (id, address) = (controller.id, controller.endpoint)
        let quorum = try await quorum()
        if let voter = quorum.voters.first(where: { $0.id == id }) {
            throw ClientError.invalid(
                "node \(id) is a voter already, with the log directory \(voter.directoryID); if that is "
                    + "lost, remove the voter first")
        }
        // One whose disk was replaced is known under both for some minutes.
        let found = quorum.observers.filter { $0.id == id }.min {
            $0.sinceFetch ?? .max < $1.sinceFetch ?? .max
        }
        guard let found else {
            throw ClientError.invalid(
                "node \(id) does not follow the metadata quorum: is it running, and does its "
                    + "controller.quorum.bootstrap.servers name the controllers?")
        }
        guard found.directoryID != .zero, let name = quorum.listener else {
            throw ClientError.invalid(
                "the cluster does not tell enough of its controllers for others to be added")
        }
        var request = AddRaftVoterRequest()
        request.clusterId = nil
        (request.voterId, request.voterDirectoryId) = (id.rawValue, found.directoryID)
        request.timeoutMs = Self.changeMilliseconds
        var listener = AddRaftVoterRequest.Listener()
        (listener.name, listener.host, listener.port) = (name, address.host, address.port)
        request.listeners = [listener]
        do {
            try await ask(request) { response in
                let subject = "node \(id) as a voter"
                if let error = ClientError(
                    response.errorCode, subject, reason: response.errorMessage)
                {
                    throw error
                }
            }
        } catch let error as ClientError
            where error.isRefusal(.requestTimedOut) || error.isRefusal(.invalidRequest)
        {
            throw ClientError.invalid(
                "the controllers do not reach node \(id) at \(address), or it has not all metadata yet: is "
                    + "that the address of its controller listener, as they see it?")
        } catch let error as ClientError where error.isRefusal(.duplicateVoter) {
            // The answer to an earlier attempt may have been lost.
            let voters = try await self.quorum().voters
            guard voters.contains(where: { $0.directoryID == found.directoryID }) else {
                throw error
            }
        }
    }

    /// The controllers that follow the quorum without a vote, in the order of their ids.
    ///
    /// Only a controller tells their addresses (KIP-919). So there are none if this client cannot use the
    /// leader's controller listener.
    package func observingControllers(of quorum: QuorumDescription) async -> [ControllerAddress] {
        let following = quorum.observers.filter(\.isFollowing)
        let ids = Set(following.map(\.id)).subtracting(quorum.voters.map(\.id))
        let leader = quorum.response.nodes.first { $0.nodeId == quorum.leader.rawValue }
        guard !ids.isEmpty, let listener = leader?.listeners.first else { return [] }
        let patience = cluster.clock.monotonic().adding(
            milliseconds: cluster.configuration.patienceMilliseconds)
        var request = DescribeClusterRequest()
        request.endpointType = 2
        let connection = try? await cluster.connection(
            to: Endpoint(host: listener.host, port: listener.port), for: .administration,
            by: patience)
        let response = try? await connection?.call(request, by: patience)
        return (response?.brokers ?? []).map { ControllerAddress($0) }
            .filter { ids.contains($0.id) }.sorted { $0.id < $1.id }
    }

    /// Takes a voter out of the quorum. If it runs, it goes on without a vote.
    package func removeVoter(_ id: BrokerID) async throws {
        let known = try await quorum()
        guard let voter = known.voters.first(where: { $0.id == id }) else {
            throw ClientError.invalid(
                "node \(id) is no voter of the metadata quorum; its voters are \(known.voters.list)"
            )
        }
        if let reason = known.reasonToKeep(id) { throw ClientError.invalid(reason) }
        var request = RemoveRaftVoterRequest()
        request.clusterId = nil
        (request.voterId, request.voterDirectoryId) = (id.rawValue, voter.directoryID)
        do {
            try await ask(request) { response in
                if let error = ClientError(
                    response.errorCode, "voter \(id)", reason: response.errorMessage)
                {
                    throw error
                }
            }
        } catch let error as ClientError
            where error.isRefusal(.invalidRequest) && voter.directoryID != .zero
        {
            throw ClientError.invalid(
                "node \(id) keeps its vote: too few of the other voters respond, and the quorum would "
                    + "stop; apus quorum status shows when each last fetched")
        } catch let error as ClientError where error.isRefusal(.voterNotFound) {
            // As above; but the last voter stays, which is told in the same way.
            if try await quorum().voters.contains(where: { $0.id == id }) { throw error }
        }
    }

    /// How long the cluster may take for one attempt.
    private static let changeMilliseconds: Int32 = 30_000
}

extension QuorumDescription.Replica {
    /// One that has not fetched for five seconds does not run, or is cut off; it does so twice a second.
    package var isFollowing: Bool { sinceFetch ?? .max <= 5000 }
}

extension QuorumDescription {
    /// Why the quorum would stop without a voter; nil where it would go on.
    fileprivate func reasonToKeep(_ id: BrokerID) -> String? {
        let rest = voters.filter { $0.id != id }
        if rest.isEmpty { return "node \(id) is the only voter: without it there is no quorum" }
        // Clusters that are old tell no times.
        guard voters.first(where: { $0.id == leader })?.sinceFetch != nil else { return nil }
        let silent = rest.filter { !$0.isFollowing }
        if rest.count - silent.count > rest.count / 2 { return nil }
        return "node \(id) keeps its vote: of those that would be left, \(silent.list) "
            + "cannot be heard, and the quorum would stop; did you mean to remove \(silent.list)?"
    }
}

extension [QuorumDescription.Replica] {
    fileprivate var list: String { map { "\($0.id)" }.joined(separator: ", ") }
}

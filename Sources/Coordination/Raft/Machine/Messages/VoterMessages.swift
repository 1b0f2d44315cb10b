package import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

// AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter (KIP-853), and the part of ApiVersions that a
// leader needs before it adds a voter. `clusterID` and `listener`: see ElectionMessages.

extension AddRaftVoterRequest {
    /// - Parameter milliseconds: how long the sender waits.
    package init(
        _ request: QuorumRequest.AddVoter, within milliseconds: Int32, clusterID: String
    ) {
        self.init()
        clusterId = clusterID
        timeoutMs = milliseconds
        voterId = request.voter.id.rawValue
        voterDirectoryId = request.voter.directoryID
        listeners = request.endpoints.map(Listener.init)
        ackWhenCommitted = request.waitsForCommit
    }

    package func quorumRequest(clusterID: String) throws(QuorumMessageError) -> QuorumRequest {
        try QuorumMessageError.check(clusterID: clusterId, own: clusterID, isMetadataLog: true)
        return .addVoter(
            QuorumRequest.AddVoter(
                voter: QuorumReplica(id: BrokerID(voterId), directoryID: voterDirectoryId),
                endpoints: listeners.map(\.endpoint), waitsForCommit: ackWhenCommitted))
    }
}

extension AddRaftVoterResponse {
    package init(_ error: ErrorCode) {
        self.init()
        (errorCode, errorMessage) = (error.rawValue, error.messageForVoters)
    }

    package var quorumAnswer: QuorumAnswer { QuorumAnswer(withoutEpoch: errorCode) }
}

extension RemoveRaftVoterRequest {
    package init(_ voter: QuorumReplica, clusterID: String) {
        self.init()
        clusterId = clusterID
        voterId = voter.id.rawValue
        voterDirectoryId = voter.directoryID
    }

    package func quorumRequest(clusterID: String) throws(QuorumMessageError) -> QuorumRequest {
        try QuorumMessageError.check(clusterID: clusterId, own: clusterID, isMetadataLog: true)
        return .removeVoter(QuorumReplica(id: BrokerID(voterId), directoryID: voterDirectoryId))
    }
}

extension RemoveRaftVoterResponse {
    package init(_ error: ErrorCode) {
        self.init()
        (errorCode, errorMessage) = (error.rawValue, error.messageForVoters)
    }

    package var quorumAnswer: QuorumAnswer { QuorumAnswer(withoutEpoch: errorCode) }
}

extension ErrorCode {
    /// Kafka writes the code's name where all is well.
    fileprivate var messageForVoters: String { self == .noError ? name : message }
}

// MARK: Updates

extension UpdateRaftVoterRequest {
    package init(_ request: QuorumRequest.UpdateVoter, clusterID: String) {
        self.init()
        clusterId = clusterID
        currentLeaderEpoch = request.epoch.rawValue
        voterId = request.voter.id.rawValue
        voterDirectoryId = request.voter.directoryID
        listeners = request.voter.endpoints.map(Listener.init)
        kRaftVersionFeature.minSupportedVersion = request.voter.kraftVersions.lowerBound
        kRaftVersionFeature.maxSupportedVersion = request.voter.kraftVersions.upperBound
    }

    package func quorumRequest(clusterID: String) throws(QuorumMessageError) -> QuorumRequest {
        try QuorumMessageError.check(clusterID: clusterId, own: clusterID, isMetadataLog: true)
        let (lowest, highest) = (
            kRaftVersionFeature.minSupportedVersion, kRaftVersionFeature.maxSupportedVersion
        )
        guard lowest <= highest else {
            throw QuorumMessageError(
                code: .invalidRequest,
                description: "expected a range of kraft.version, found \(lowest) to \(highest)")
        }
        return .updateVoter(
            QuorumRequest.UpdateVoter(
                voter: QuorumVoter(
                    id: BrokerID(voterId), directoryID: voterDirectoryId,
                    endpoints: listeners.map(\.endpoint), kraftVersions: lowest...highest),
                epoch: LeaderEpoch(currentLeaderEpoch)))
    }
}

extension UpdateRaftVoterResponse {
    package init(_ answer: QuorumAnswer, listener: String) {
        self.init()
        errorCode = answer.error.rawValue
        currentLeader.leaderId = (answer.leader?.id ?? BrokerID.none).rawValue
        currentLeader.leaderEpoch = answer.epoch.rawValue
        if let endpoint = answer.leader?.endpoints.first(where: { $0.name == listener }) {
            (currentLeader.host, currentLeader.port) = (endpoint.host, Int32(endpoint.port))
        }
    }

    package func quorumAnswer(listener: String) -> QuorumAnswer {
        var leader: QuorumPeer?
        if currentLeader.leaderId >= 0 {
            leader = QuorumPeer(id: BrokerID(currentLeader.leaderId))
            if !currentLeader.host.isEmpty, let port = UInt16(exactly: currentLeader.port) {
                leader?.endpoints = [.init(name: listener, host: currentLeader.host, port: port)]
            }
        }
        return QuorumAnswer(
            error: ErrorCode(code: errorCode), epoch: LeaderEpoch(currentLeader.leaderEpoch),
            leader: leader)
    }
}

// MARK: Versions

extension ApiVersionsResponse {
    /// The range of `kraft.version` that the controller knows. One that does not name it knows 0 alone.
    /// Whoever takes no votes is no controller, and has none.
    package var kraftVersions: QuorumAnswer {
        let feature = supportedFeatures.first { $0.name == "kraft.version" }
        let (lowest, highest) = (feature?.minVersion ?? 0, feature?.maxVersion ?? 0)
        let isController = apiKeys.contains { $0.apiKey == APIKey.vote.rawValue }
        let isRange = errorCode == 0 && isController && lowest <= highest
        return QuorumAnswer(
            error: ErrorCode(code: errorCode), epoch: .none, leader: nil,
            result: isRange ? .kraftVersions(lowest...highest) : .done)
    }
}

internal import ApusConnections
internal import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// AddRaftVoter, versions 0 and 1, and RemoveRaftVoter, version 0 (KIP-853), as clients of a broker send
/// them: a controller that follows the metadata quorum becomes a voter of it, or one ceases to be.
///
/// The quorum's leader answers, wherever it is, for it alone knows how far a controller has come.
struct VoterChangeHandler<Request: QuorumMessage>: RequestHandler
where Request.Response: CodedResponse {
    static var versions: ClosedRange<Int16> { Request.servedVersions }

    let leader: QuorumLeader

    func handle(_ request: Request, _ call: Call<Request.Response>) {
        leader.ask(request, call)
    }
}

/// The way to the quorum's leader for requests that its machine answers: in this process or in another.
struct QuorumLeader: Sendable {
    /// How long a leader is looked for, and the pause before each new attempt, in milliseconds.
    private static let (patience, pause): (Int64, Int64) = (5000, 50)

    let quorum: QuorumDriver
    let peers: QuorumPeers
    let clusterID: String

    /// Answers as the leader does. A request whose answer was lost may be carried out twice; the second
    /// answer then says what the first one did.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func ask<Request: QuorumMessage>(
        _ request: Request, _ call: Call<Request.Response>
    ) where Request.Response: CodedResponse {
        let loop = quorum.loop
        loop.execute {
            attempt(request, call, until: loop.now.adding(milliseconds: Self.patience))
        }
    }

    private func attempt<Request: QuorumMessage>(
        _ request: Request, _ call: Call<Request.Response>, until deadline: MonotonicTime
    ) where Request.Response: CodedResponse {
        if case .leader = quorum.machine.role {
            return QuorumHandler<Request>(quorum: quorum, clusterID: clusterID)
                .handle(request, call)
        }
        let loop = quorum.loop
        func tryAgain() {
            let time = loop.now.adding(milliseconds: Self.pause)
            if time < deadline {
                _ = loop.schedule(at: time) { attempt(request, call, until: deadline) }
            } else {
                call.answer(.error(.requestTimedOut))
            }
        }
        guard let leader = quorum.machine.knownLeader, let link = peers.link(to: leader) else {
            return tryAgain()
        }
        link.call(request, within: Self.patience) { result in
            switch result {
            case .success(let response)
            where response.errorCode != ErrorCode.notLeaderOrFollower.rawValue:
                call.answer(response)
            default: tryAgain()
            }
        }
    }
}

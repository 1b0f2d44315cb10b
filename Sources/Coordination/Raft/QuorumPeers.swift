package import ApusConnections
package import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusRecordFormat
internal import ApusWireProtocol

/// Carries the quorum's requests to other controllers, as Kafka's messages. Used on the network's one loop.
package final class QuorumPeers: Sendable {
    package typealias Outcome = Result<QuorumAnswer, QuorumEvent.NoAnswer>

    /// Nodes that are connected to at once. Only who is asked again and again stays.
    private static let linkLimit = 64
    /// For so many milliseconds after a controller has left a request unanswered, others are asked who leads.
    private static let avoidanceMilliseconds: Int64 = 6000

    package let network: PeerNetwork
    private let clusterID: String
    /// The listener of other controllers that this node connects to.
    private let listener: String
    /// Other controllers, for who does not know the leader.
    private let bootstrap: [Endpoint]
    private let world: World
    private let peerLog: RateLimitedLog
    private let bound: LoopBound<State>

    private var state: State { bound.value }

    private final class State {
        var addresses: VoterAddresses
        var links: [Place: PeerLink] = [:]
        /// Which of the controllers is asked next for the leader. Each node begins with another one.
        var turn: Int
        /// Controllers that were silent, and until when they miss their turn.
        var avoided: [Endpoint: MonotonicTime] = [:]

        init(_ addresses: VoterAddresses, turn: Int) {
            (self.addresses, self.turn) = (addresses, turn)
        }
    }

    /// A controller may have two connections, since answers come in the order of the requests. The active
    /// controller answers a broker when records are committed. That takes a follower's next Fetch, whose
    /// answer must therefore never wait for the broker's.
    private struct Place: Hashable {
        enum Use { case quorum, controller }

        let endpoint: Endpoint
        let use: Use
    }

    package init(
        network: PeerNetwork, clusterID: String, listener: String, bootstrap: [Endpoint],
        addresses: VoterAddresses, world: World
    ) {
        self.network = network
        self.clusterID = clusterID
        self.listener = listener
        self.bootstrap = bootstrap
        self.world = world
        peerLog = RateLimitedLog(world.log)
        let turn = Int(world.random.next() % 1000)
        bound = LoopBound(State(addresses, turn: turn), on: network.loops[0])
    }

    var knowsOtherControllers: Bool { !bootstrap.isEmpty }

    /// Also looks for controllers at these addresses, in place of those of the last call.
    package func use(listed: [(id: BrokerID, endpoint: Endpoint)]) {
        state.addresses.listed = listed.map { ($0.id, $0.endpoint) }
    }

    /// The connection to a controller for requests that are not the quorum's.
    package func link(to peer: QuorumPeer) -> PeerLink? { link(to: peer, for: .controller) }

    private func link(to peer: QuorumPeer, for use: Place.Use) -> PeerLink? {
        recordedAddress(of: peer).map {
            link(to: Place(endpoint: state.addresses.address(of: peer.id, recorded: $0), use: use))
        }
    }

    private func recordedAddress(of peer: QuorumPeer) -> Endpoint? {
        let known = peer.endpoints.first { $0.name == listener } ?? peer.endpoints.first
        return known.map { Endpoint(host: $0.host, port: $0.port) }
    }

    private func endpoints(of voter: QuorumVoter) -> [Endpoint] {
        voter.endpoints.map {
            state.addresses.address(of: voter.id, recorded: Endpoint(host: $0.host, port: $0.port))
        }
    }

    /// Nobody listened at the controller's address when it was last tried.
    func isGone(_ peer: QuorumVoter) -> Bool {
        endpoints(of: peer).contains { endpoint in
            state.links[Place(endpoint: endpoint, use: .quorum)]?.isRefused ?? false
        }
    }

    /// Whether no request of the quorum waits for this controller's response.
    func isIdle(towards peer: QuorumPeer) -> Bool { link(to: peer, for: .quorum)?.isIdle == true }

    /// Finds out who is gone.
    package func probe(_ voters: [QuorumVoter]) {
        for endpoint in voters.flatMap(endpoints(of:)) {
            link(to: Place(endpoint: endpoint, use: .quorum)).probe()
        }
    }

    /// - Parameter history: that of the controller, if its cluster id is the same.
    private func warnOfOtherCluster(_ link: PeerLink, history: Timestamp?) {
        let finding =
            history.map {
                "has other metadata than this node, begun at \(UTCTime.text($0)): see \"The cluster has "
                    + "two histories\" in the runbook"
            } ?? "is of another cluster than this node, which is of \(clusterID): "
            + "was one of them formatted with the wrong id, or is the address wrong?"
        peerLog.write(.error, at: world.clock.monotonic(), "controller \(link.endpoint) \(finding)")
    }

    private func link(to place: Place) -> PeerLink {
        if let link = state.links[place] { return link }
        if state.links.count >= Self.linkLimit {
            for (place, link) in state.links where link.isIdle {
                link.close()
                state.links[place] = nil
            }
        }
        let client = place.use == .quorum ? "apus-quorum" : "apus-broker"
        let link = PeerLink(to: place.endpoint, network: network, clientID: client)
        state.links[place] = link
        return link
    }

    /// One of the controllers that the settings name, or of the voters that the log does.
    private func anyController(_ voters: [QuorumVoter]) -> PeerLink? {
        var known = bootstrap
        let listed = state.addresses.listed.map(\.endpoint)
        for endpoint in listed + voters.compactMap({ endpoints(of: $0).first }) {
            if !known.contains(endpoint) { known.append(endpoint) }
        }
        if known.isEmpty { return nil }
        // In turn: by chance a dead one could be asked again and again.
        let turns = (1...known.count).map { (state.turn + $0) % known.count }
        state.turn = turns.first { isPrompt(known[$0]) } ?? turns[0]
        return link(to: Place(endpoint: known[state.turn], use: .quorum))
    }

    /// Whether the controller owes no response, and has not been silent lately.
    private func isPrompt(_ endpoint: Endpoint) -> Bool {
        state.links[Place(endpoint: endpoint, use: .quorum)]?.isIdle != false
            && state.avoided[endpoint].map { $0 <= world.clock.monotonic() } != false
    }

    private func avoid(_ endpoint: Endpoint) {
        let now = world.clock.monotonic()
        state.avoided = state.avoided.filter { $0.value > now }
        state.avoided[endpoint] = now.adding(milliseconds: Self.avoidanceMilliseconds)
    }

    /// - Parameters:
    ///   - voters: the others that this node knows.
    ///   - answer: called once, on the loop, after this has returned.
    package func send(
        _ request: QuorumRequest, to destination: QuorumEffect.Destination,
        among voters: [QuorumVoter], within milliseconds: Int64,
        _ answer: @escaping (Outcome) -> Void
    ) {
        func failWithoutAddress() {
            LoopBound(answer, alreadyOn: bound.loop).execute { $0(.failure(.disconnected)) }
        }
        guard case .peer(let peer) = destination else {
            guard let link = anyController(voters) else { return failWithoutAddress() }
            return send(request, over: link, within: milliseconds, answer)
        }
        guard let recorded = recordedAddress(of: peer), let link = link(to: peer, for: .quorum)
        else { return failWithoutAddress() }
        send(request, over: link, isGuess: link.endpoint != recorded, within: milliseconds) {
            [self] outcome in
            if outcome.missedVoter {
                state.addresses.noteFailure(of: peer.id, at: link.endpoint)
                if request.namesVoter {
                    search(
                        for: peer.id, recorded: recorded, notAt: link.endpoint, with: request,
                        within: milliseconds)
                }
            }
            answer(outcome)
        }
    }

    /// Repeats a request at the configured addresses, only to learn where the voter is. The machine
    /// asks again by itself.
    private func search(
        for voter: BrokerID, recorded: Endpoint, notAt failed: Endpoint,
        with request: QuorumRequest, within milliseconds: Int64
    ) {
        for endpoint in state.addresses.beginSearch(for: voter, notAt: failed) {
            let link = link(to: Place(endpoint: endpoint, use: .quorum))
            send(request, over: link, isGuess: true, within: milliseconds) { [self] outcome in
                let isFound = (try? outcome.get())?.error == .noError
                if isFound, state.addresses.address(of: voter, recorded: recorded) != endpoint {
                    world.log(
                        .info,
                        "controller \(voter) is at \(endpoint); the metadata log has \(recorded)")
                }
                state.addresses.endSearch(
                    for: voter, recorded: recorded, at: endpoint, isFound: isFound)
            }
        }
    }

    /// - Parameter isGuess: another node may be at this address, so only versions that name the voter
    ///   are used.
    private func send(
        _ request: QuorumRequest, over link: PeerLink, isGuess: Bool = false,
        within milliseconds: Int64, _ answer: @escaping (Outcome) -> Void
    ) {
        let (listener, start) = (listener, world.clock.monotonic())
        func ask<Request: RequestMessage>(
            _ request: Request, in versions: ClosedRange<Int16>? = nil,
            _ translate: @escaping (Request.Response) throws -> QuorumAnswer
        ) {
            link.call(request, within: milliseconds, in: versions) { [self] result in
                switch result {
                case .success(let response):
                    if !state.avoided.isEmpty { state.avoided[link.endpoint] = nil }
                    do {
                        let translated = try translate(response)
                        if translated.error == .inconsistentClusterId {
                            warnOfOtherCluster(link, history: translated.history)
                        }
                        answer(.success(translated))
                    } catch {
                        world.log(.warn, "invalid response from \(link.endpoint): \(error)")
                        answer(.failure(.disconnected))
                    }
                case .failure(.refused): answer(.failure(.refused))
                case .failure(.disconnected):
                    // A controller that closes the connection at once costs no time.
                    let waited = world.clock.monotonic().milliseconds(since: start)
                    if waited > milliseconds / 2 { avoid(link.endpoint) }
                    answer(.failure(.disconnected))
                case .failure(.unsupported): answer(.failure(.unsupported))
                }
            }
        }
        switch request {
        case .vote(let request):
            ask(
                VoteRequest(request, clusterID: clusterID),
                in: request.isPreVote
                    ? VoteRequest.versionsWithPreVote
                    : isGuess ? VoteRequest.versionsWithVoter : nil
            ) { try $0.voteAnswer(listener: listener) }
        case .beginEpoch(let request):
            ask(
                BeginQuorumEpochRequest(request, clusterID: clusterID),
                in: isGuess ? BeginQuorumEpochRequest.versionsWithVoter : nil
            ) { try $0.quorumAnswer(listener: listener) }
        case .endEpoch(let request):
            ask(EndQuorumEpochRequest(request, clusterID: clusterID)) {
                try $0.quorumAnswer(listener: listener)
            }
        case .fetch(let request):
            ask(FetchRequest(request, clusterID: clusterID)) {
                try $0.quorumAnswer(listener: listener)
            }
        case .fetchSnapshot(let request):
            ask(FetchSnapshotRequest(request, clusterID: clusterID)) {
                try $0.quorumAnswer(listener: listener)
            }
        case .updateVoter(let request):
            ask(UpdateRaftVoterRequest(request, clusterID: clusterID)) {
                $0.quorumAnswer(listener: listener)
            }
        case .kraftVersions: ask(ApiVersionsRequest.ofThisNode) { $0.kraftVersions }
        case .addVoter(let request):
            ask(
                AddRaftVoterRequest(
                    request, within: Int32(clamping: milliseconds), clusterID: clusterID)
            ) { $0.quorumAnswer }
        case .removeVoter(let voter):
            ask(RemoveRaftVoterRequest(voter, clusterID: clusterID)) { $0.quorumAnswer }
        }
    }
}

extension VoteRequest {
    /// Those that can ask without changing a vote (KIP-996).
    fileprivate static let versionsWithPreVote: ClosedRange<Int16> = 2...versions.upperBound
    fileprivate static let versionsWithVoter: ClosedRange<Int16> = 1...versions.upperBound
}

extension BeginQuorumEpochRequest {
    fileprivate static let versionsWithVoter: ClosedRange<Int16> = 1...versions.upperBound
}

extension QuorumRequest {
    /// Whether it names a voter with its directory id, so that only that voter responds without an error.
    fileprivate var namesVoter: Bool {
        switch self {
        case .vote(let request): request.voter?.directoryID ?? .zero != .zero
        case .beginEpoch(let request): request.voter?.directoryID ?? .zero != .zero
        default: false
        }
    }
}

extension QuorumPeers.Outcome {
    /// Nobody responded at the address, or another node did.
    fileprivate var missedVoter: Bool {
        switch self {
        case .failure(let reason): reason != .unsupported
        case .success(let answer):
            [.invalidVoterKey, .inconsistentClusterId].contains(answer.error)
        }
    }
}

internal import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A decision that may take partitions from leaders which work, and must neither lose what these have acknowledged with acks=1
/// nor fail a write that they have stored.
///
/// 1. The decision is tried. If it ends no live leader's epoch, it stands.
/// 2. Otherwise nothing is written. Each of those leaders is asked to hold its producers' writes, and responds when it
///    has acknowledged the earlier ones and the successors have them, or after `HoldWritesRequest.catchUpMilliseconds`.
/// 3. The decision is made again. If it has new moves and there is time, 2 follows again. Otherwise it leaves out what it can of the
///    moves that were not held, or whose followers lag.
/// 4. If lagging followers delay the remaining moves, they leave the in-sync sets, and all begins again. That happens once.
/// 5. The decision stands, with successors that have caught up if there are any. The operator is warned of the rest.
///
/// A leader that cannot be asked, such as one of Kafka's, loses its partitions all the same. Nothing is kept in the
/// metadata: if the controller fails, the holds end by themselves.
struct PlannedDecision<Response: Sendable>: Sendable {
    private enum Outcome: Sendable {
        case decided(Response, lossy: [TopicPartition])
        case mustHold([LeaderMove], MetadataImage)
        case removedFollowers(before: [LeaderMove])
    }

    /// What the leaders have been asked, and have said.
    struct Progress: Sendable {
        fileprivate var start: MonotonicTime?
        fileprivate var held: Set<LeaderMove> = []
        fileprivate var lagging: Set<TopicIDPartition> = []
        fileprivate var hasTime = true
        /// Those whose leaders have failed to respond.
        fileprivate var unanswered: Set<TopicIDPartition> = []
        fileprivate var followers = LaggingFollowers()
        fileprivate var hasRemovedFollowers = false

        /// Whether the successor may lack records that the leader has acknowledged.
        fileprivate func mayLose(_ move: LeaderMove) -> Bool {
            if move.successor == move.leader { return false }
            if !followers[move].isEmpty {
                return move.successor == .none || followers[move].contains(move.successor)
            }
            return !held.contains(move) || lagging.contains(move.partition)
                || unanswered.contains(move.partition)
        }
    }

    let controller: ControllerDriver
    /// The controllers'. Its first loop is the quorum's.
    let network: PeerNetwork
    let log: any LogSink
    let decide: @Sendable (ControllerMachine, DecisionContext) -> Decision<Response>
    let answer: @Sendable (Result<Response, Refusal>) -> Void
    let decided: @Sendable (Response) -> Void

    /// From any thread.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func submit(after progress: Progress = Progress()) {
        controller.submit(
            { attempt($0, $1, progress) },
            answer: { result in
                switch result {
                case .failure(let refusal): answer(.failure(refusal))
                case .success(.decided(let response, let lossy)):
                    if !lossy.isEmpty { warn(of: lossy) }
                    answer(.success(response))
                case .success(.mustHold(let moves, let image)):
                    network.loops[0].execute { hold(moves, image, progress) }
                case .success(.removedFollowers(let moves)):
                    let refused = progress.lagging.subtracting(moves.map(\.partition))
                    submit(after: Progress(lagging: refused, hasRemovedFollowers: true))
                }
            },
            decided: { if case .decided(let response, _) = $0 { decided(response) } })
    }

    private func attempt(
        _ machine: ControllerMachine, _ context: DecisionContext, _ progress: Progress
    ) -> Decision<Outcome> {
        var context = context
        let held = Set(progress.held.map(\.partition))
        context.mayHandOver = {
            !progress.lagging.contains($0) && (progress.hasTime || held.contains($0))
        }
        let decision = decide(machine, context)
        var moves = machine.leaderMoves(in: decision.records)
        #if APUS_SABOTAGE
        if isSabotaged("handoverWithoutHold") { moves = [] }
        #endif
        if progress.hasTime, !progress.held.isSuperset(of: moves) {
            return Decision(.mustHold(moves, machine.image))
        }
        let removals = moves.compactMap { machine.removal(of: progress.followers, before: $0) }
        if !progress.hasRemovedFollowers, !removals.isEmpty {
            return Decision(.removedFollowers(before: moves), records: removals, isAtomic: false)
        }
        let doubtful = machine.doubting(
            controller.ownBroker, beside: progress.followers, in: decision.records,
            unanswered: progress.unanswered)
        let records = machine.replacingSuccessors(in: decision.records, that: doubtful)
        let lossy = machine.leaderMoves(in: records).filter(progress.mayLose).compactMap { move in
            machine.image.topic(move.partition.topic).map {
                TopicPartition(topic: $0.name, partition: move.partition.index)
            }
        }
        return Decision(
            .decided(decision.response, lossy: lossy), records: records,
            isAtomic: decision.isAtomic, writesVoters: decision.writesVoters)
    }

    private func hold(_ moves: [LeaderMove], _ image: MetadataImage, _ progress: Progress) {
        let loop = network.loops[0]
        let start = progress.start ?? loop.now
        HoldRound(moves, in: image, network: network).run { round in
            let hasTime = loop.now.milliseconds(since: start) < HoldRound.repeatMilliseconds
            submit(
                after: Progress(
                    start: start, held: Set(moves), lagging: progress.lagging.union(round.lagging),
                    hasTime: hasTime, unanswered: round.unanswered, followers: round.followers,
                    hasRemovedFollowers: progress.hasRemovedFollowers))
        }
    }

    private func warn(of partitions: [TopicPartition]) {
        log(
            .warn,
            "the new leaders of \(partitions.firstFew) are not known to have caught up: the last records "
                + "that were written with acks=1 may be lost")
    }
}

/// Sends HoldWrites to the leaders of some moves, each over a connection of its own. For the network's first loop.
private final class HoldRound {
    /// Another round may begin until so long after the first.
    static let repeatMilliseconds: Int64 = 400
    /// Partitions in one request. A broker reads 30,000 elements at least.
    private static let requestLimit = 10_000
    /// For a response after the leader's own wait.
    private static let travelMilliseconds: Int64 = 200

    private let moves: [LeaderMove]
    private let image: MetadataImage
    private let network: PeerNetwork
    private(set) var lagging: Set<TopicIDPartition> = []
    private(set) var followers = LaggingFollowers()
    private(set) var unanswered: Set<TopicIDPartition> = []
    private var openCount = 0

    init(_ moves: [LeaderMove], in image: MetadataImage, network: PeerNetwork) {
        (self.moves, self.image, self.network) = (moves, image, network)
    }

    /// Calls `done` when every leader has responded or failed.
    func run(_ done: @escaping (HoldRound) -> Void) {
        let deadline = network.loops[0].now.adding(
            milliseconds: HoldWritesRequest.catchUpMilliseconds + Self.travelMilliseconds)
        let finish = { [self] in
            openCount -= 1
            if openCount == 0 { done(self) }
        }
        openCount = 1
        for (id, led) in Dictionary(grouping: moves, by: \.leader).sorted(by: { $0.key < $1.key }) {
            let routes = image.broker(id).map(network.routes) ?? []
            for start in stride(from: 0, to: led.count, by: Self.requestLimit) {
                openCount += 1
                ask(Array(led[start...].prefix(Self.requestLimit)), routes[...], deadline, finish)
            }
        }
        finish()
    }

    private func ask(
        _ moves: [LeaderMove], _ routes: ArraySlice<PeerNetwork.Route>, _ deadline: MonotonicTime,
        _ done: @escaping () -> Void
    ) {
        let left = deadline.milliseconds(since: network.loops[0].now)
        guard let route = routes.first, left > 0 else {
            unanswered.formUnion(moves.map(\.partition))
            return done()
        }
        var request = HoldWritesRequest()
        request.partitions = moves.messages { held, move in
            held.topicId = move.partition.topic
            held.partitionIndex = move.partition.index.rawValue
            (held.leaderEpoch, held.successorId) = (move.epoch.rawValue, move.successor.rawValue)
        }
        let link = PeerLink(to: route.endpoint, network: route.network, clientID: "apus-controller")
        link.call(request, within: left) { [self] result in
            link.close()
            if case .failure(.unsupported) = result { return done() }
            guard let response = try? result.get(), response.errorCode == 0 else {
                return ask(moves, routes.dropFirst(), deadline, done)
            }
            for place in response.lagging where moves.indices.contains(Int(place)) {
                lagging.insert(moves[Int(place)].partition)
            }
            for one in response.followers where moves.indices.contains(Int(one.position)) {
                followers[moves[Int(one.position)]].insert(BrokerID(one.brokerId))
            }
            done()
        }
    }
}

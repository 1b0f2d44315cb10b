internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A client's connections to the nodes of a cluster, and what it was told last of who leads the
/// partitions of its topic. A single broker leads all partitions, so its clients ask for no metadata.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ClusterLink: LinkOwner, @unchecked Sendable {
    struct Leadership {
        let topicID: UUID128
        let leader: Int32
        let epoch: Int32
        let inSync: [Int32]
    }

    let topic: SimulatedTopic
    let loop: any EventLoop
    private let links: [ClientLink]
    /// Empty for a single broker.
    let nodes: [SimulatedNode]
    let judge: Judge
    private var random: SeededRandom
    /// By partition; nil where nothing is known.
    private(set) var known: [Leadership?]
    private var isStopped = false
    private(set) var connectionCount = 0
    /// What waits for the next connection to a single broker.
    private var waiting: (() -> Void)?

    /// Milliseconds that a request may take. Longer than the server lets any wait.
    static let patience: Int64 = 15_000

    /// For a single broker, in addition to the wait that a request asks for.
    private static let brokerPatience: Int64 = 20_000
    /// Milliseconds between a failure and the next attempt.
    static let pause: ClosedRange<Int64> = 10...150

    init(
        _ name: String, of topic: SimulatedTopic, nodes: [SimulatedNode] = [],
        network: SimulatedNetwork, judge: Judge, seed: UInt64
    ) {
        self.topic = topic
        self.nodes = nodes
        self.judge = judge
        loop = network.loops[0]
        random = SeededRandom(seed: seed)
        known = topic.histories.map { _ in nil }
        let links = nodes.map { node in
            ClientLink(name, to: node.endpoint, network: network, judge: judge) {
                node.hasPaused(since: $0)
            }
        }
        self.links = nodes.isEmpty ? [ClientLink(name, network: network, judge: judge)] : links
    }

    var isSingle: Bool { nodes.isEmpty }
    /// Responses may take long to come in.
    var isSlow: Bool { links.contains(where: \.isSlow) }

    func start() { for link in links { link.start(for: self) } }

    func stop() {
        (isStopped, waiting) = (true, nil)
        for link in links { link.stop() }
    }

    func isOpen(to node: Int32) -> Bool {
        links.indices.contains(Int(node) - 1) && links[Int(node) - 1].isOpen
    }

    func isWhole(to node: SimulatedNode) -> Bool { links[node.id - 1].isWhole }

    func linkOpened() {
        connectionCount += 1
        waiting.take()?()
    }

    func linkLost() {}

    /// Runs `body` after so many milliseconds, unless the client has stopped.
    func later(_ range: ClosedRange<Int64>, _ body: @escaping @Sendable () -> Void) {
        let delay = range.lowerBound + Int64(random.below(range.count))
        _ = loop.schedule(at: loop.now.adding(milliseconds: delay)) { [weak self] in
            if self?.isStopped == false { body() }
        }
    }

    /// Asks whom it takes for the partition's leader, who answers by itself. Without one the request fails at
    /// once.
    ///
    /// - Parameter wait: milliseconds for which the request lets the leader wait.
    func askLeader<Request: RequestMessage>(
        of partition: Int, _ request: Request, version: Int16, wait: Int64 = 0,
        answer: @escaping (Result<Request.Response, LinkLost>) -> Void
    ) {
        if isSingle {
            let patience = Self.brokerPatience + wait
            return links[0].call(request, version: version, patience: patience, answer: answer)
        }
        ask(leader(of: partition), request, version: version, mayAskOthers: false, answer: answer)
    }

    /// Sends a request that gets no response. Returns whether there was a connection.
    func tellLeader(of partition: Int, _ request: ProduceRequest, version: Int16) -> Bool {
        let node = leader(of: partition)
        return isOpen(to: node) && links[Int(node) - 1].tell(request, version: version)
    }

    /// -1 if it knows of none.
    func leader(of partition: Int) -> Int32 { isSingle ? 1 : known[partition]?.leader ?? -1 }

    /// Requires an error after which a client tries again. A single broker has fewer reasons for one.
    func requireRetriable(_ code: Int16, of partition: Int, _ what: @autoclosure () -> String) {
        let (history, known) = (topic.histories[partition], ErrorCode(rawValue: code))
        let text = known.map { "\($0)" } ?? "error \(code)"
        if isSingle { return history.requireRetriable(known, "\(what()): \(text)") }
        judge.require(known?.mayHaveMoved == true, "\(what()): \(text)")
    }

    /// A leader that was deposed, and has not heard of it, may call an offset out of range that was read
    /// at its successor. Kafka's consumers know the epoch of their offset, and do not ask it (KIP-320).
    func isDeposed(_ node: Int32, asLeaderOf index: Int) -> Bool {
        topic.partition(index, in: nodes.image)?.leader.rawValue != node
    }

    /// Tells the checkers that a consumer has read these batches.
    func noteRead(_ batches: [StoredLog.Batch], of index: Int) {
        topic.noteRead(batches, of: index, under: topic.partition(index, in: nodes.image))
    }

    /// Asks a node. Where there is none of that id the request fails at once.
    func ask<Request: RequestMessage>(
        _ node: Int32, _ request: Request, version: Int16, mayAskOthers: Bool = true,
        answer: @escaping (Result<Request.Response, LinkLost>) -> Void
    ) {
        guard (1...Int32(links.count)).contains(node) else { return answer(.failure(LinkLost())) }
        links[Int(node) - 1].call(
            request, version: version, patience: Self.patience, mayAskOthers: mayAskOthers,
            answer: answer)
    }

    /// Asks one of the nodes to which it has a connection.
    func askAnyone<Request: RequestMessage>(
        _ request: Request, version: Int16,
        answer: @escaping (Result<Request.Response, LinkLost>) -> Void
    ) {
        if isSingle { return askLeader(of: 0, request, version: version, answer: answer) }
        let open = links.filter(\.isOpen)
        if open.isEmpty { return answer(.failure(LinkLost())) }
        open[random.below(open.count)].call(
            request, version: version, patience: Self.patience, mayAskOthers: true, answer: answer)
    }

    /// Calls `body` when another attempt may succeed.
    func tryAgain(_ body: @escaping @Sendable () -> Void) {
        guard isSingle else { return refresh(after: Self.pause, body) }
        if links[0].isOpen { later(Self.pause, body) } else { waiting = body }
    }

    /// Asks who leads in so many milliseconds, and then calls `done`.
    func refresh(after pause: ClosedRange<Int64>, _ done: @escaping @Sendable () -> Void) {
        later(pause) { [weak self] in self?.refresh(done) }
    }

    /// Asks who leads, and then calls `done`.
    func refresh(_ done: @escaping @Sendable () -> Void) {
        var entry = MetadataRequest.MetadataRequestTopic()
        entry.name = topic.name
        var request = MetadataRequest()
        request.topics = [entry]
        request.allowAutoTopicCreation = false
        askAnyone(request, version: 12) { [weak self] result in
            if case .success(let response) = result, let found = response.topics.first {
                for partition in found.partitions { self?.note(partition, of: found.topicId) }
            }
            done()
        }
    }

    private func note(
        _ partition: MetadataResponse.MetadataResponsePartition, of topicID: UUID128
    ) {
        let index = Int(partition.partitionIndex)
        guard known.indices.contains(index) else {
            return judge.accuse("\(topic.name) has a partition \(index)")
        }
        let epoch = partition.leaderEpoch
        topic.note(leader: partition.leaderId, of: index, in: .init(topic: topicID, epoch: epoch))
        // Some node may know less than another did.
        if let before = known[index], before.epoch > epoch { return }
        known[index] = Leadership(
            topicID: topicID, leader: partition.leaderId, epoch: epoch, inSync: partition.isrNodes)
    }
}

extension ErrorCode {
    /// What a client library tries again after.
    var isRetriable: Bool {
        switch self {
        case .unknownTopicOrPartition, .unknownTopicId, .leaderNotAvailable, .notLeaderOrFollower,
            .requestTimedOut, .notEnoughReplicas, .notEnoughReplicasAfterAppend,
            .kafkaStorageError, .coordinatorLoadInProgress, .coordinatorNotAvailable,
            .notCoordinator, .networkException:
            true
        default: false
        }
    }

    /// What a client of a cluster asks for the leader after, and tries again.
    var mayHaveMoved: Bool {
        switch self {
        case .fencedLeaderEpoch, .unknownLeaderEpoch, .offsetNotAvailable, .notController: true
        default: isRetriable
        }
    }
}

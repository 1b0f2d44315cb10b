internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A client's connections to the nodes of a cluster, and what it was told last of who leads the
/// partitions of its topic.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ClusterLink: LinkOwner, @unchecked Sendable {
    struct Leadership {
        let topicID: UUID128
        let leader: Int32
        let epoch: Int32
        let inSync: [Int32]
    }

    let topic: ReplicatedTopic
    let loop: any EventLoop
    private let links: [ClientLink]
    private let nodes: [SimulatedNode]
    private let judge: Judge
    private var random: SeededRandom
    /// By partition; nil where nothing is known.
    private(set) var known: [Leadership?]
    private var isStopped = false

    /// Milliseconds that a request may take. Longer than the server lets any wait.
    static let patience: Int64 = 15_000

    init(_ name: String, of topic: ReplicatedTopic, in scene: ClusterScene, seed: UInt64) {
        self.topic = topic
        judge = scene.judge
        nodes = scene.nodes
        loop = scene.clients.loops[0]
        random = SeededRandom(seed: seed)
        known = topic.histories.map { _ in nil }
        links = scene.nodes.map { node in
            ClientLink(
                name, to: node.endpoint, network: scene.clients,
                judge: scene.judge
            ) { node.hasPaused(since: $0) }
        }
    }

    func start() { for link in links { link.start(for: self) } }

    func stop() {
        isStopped = true
        for link in links { link.stop() }
    }

    func isOpen(to node: Int32) -> Bool {
        links.indices.contains(Int(node) - 1) && links[Int(node) - 1].isOpen
    }

    func isWhole(to node: SimulatedNode) -> Bool { links[node.id - 1].isWhole }

    func linkOpened() {}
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
    func askLeader<Request: RequestMessage>(
        of partition: Int, _ request: Request, version: Int16,
        answer: @escaping (Result<Request.Response, LinkLost>) -> Void
    ) {
        ask(
            known[partition]?.leader ?? -1, request, version: version, mayAskOthers: false,
            answer: answer)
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
        let open = links.filter(\.isOpen)
        if open.isEmpty { return answer(.failure(LinkLost())) }
        open[random.below(open.count)].call(
            request, version: version, patience: Self.patience, mayAskOthers: true, answer: answer)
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

/// A topic whose partitions have several replicas, and what was promised of them.
final class ReplicatedTopic {
    let name: String
    let histories: [PartitionHistory]
    /// What is acknowledged is on disk.
    let isFlushed: Bool
    /// Replicas that must be in sync for acks=all.
    let minimumInSync = 2
    /// By partition, the batches that a consumer has read, and so were committed.
    var committed: [Set<StoredLog.Batch>]
    /// By partition, those that were first read at least two leader epochs after they were written, and the ISR then.
    private(set) var committedLate: [[StoredLog.Batch: [BrokerID]]]
    private let judge: Judge
    /// A leader epoch. Another topic of the same name has its own.
    struct Term: Hashable {
        let topic: UUID128
        let epoch: Int32
    }
    /// Who leads each partition in a leader epoch, as far as anybody was told.
    private var leaders: [[Term: Int32]]

    init(_ name: String, partitions: Int, isFlushed: Bool = false, judge: Judge) {
        self.name = name
        self.isFlushed = isFlushed
        self.judge = judge
        histories = (0..<partitions).map {
            PartitionHistory("\(name)-\($0)", survivesPowerLoss: isFlushed, judge: judge)
        }
        leaders = histories.map { _ in [:] }
        committed = histories.map { _ in [] }
        committedLate = histories.map { _ in [:] }
    }

    func partition(_ index: Int, in image: MetadataImage?) -> PartitionImage? {
        image?.partition(TopicPartition(topic: name, partition: PartitionIndex(Int32(index))))
    }

    /// - Parameter image: the partition according to the newest metadata.
    func noteRead(_ batches: [StoredLog.Batch], of index: Int, under image: PartitionImage?) {
        for batch in batches where committed[index].insert(batch).inserted {
            guard let image, image.leaderEpoch.rawValue - 2 >= batch.epoch else { continue }
            committedLate[index][batch] = image.isr
        }
    }

    /// Some node says who leads a partition in an epoch.
    func note(leader: Int32, of partition: Int, in term: Term) {
        let before = leaders[partition].updateValue(leader, forKey: term)
        judge.require(
            before == nil || before == leader,
            "\(name)-\(partition) has two leaders in epoch \(term.epoch): \(before ?? -1) and \(leader)"
        )
    }
}

extension ErrorCode {
    /// What a client of a cluster asks for the leader after, and tries again.
    var mayHaveMoved: Bool {
        switch self {
        case .fencedLeaderEpoch, .unknownLeaderEpoch, .offsetNotAvailable, .notController: true
        default: isRetriable
        }
    }
}

internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Writes or reads the watched topic as a client on its default settings does, and knows only what brokers tell it.
///
/// Like librdkafka and Java's client, it connects only to brokers that it needs. It asks for metadata only after an
/// error, and then a broker to which it is connected, if there is one.
///
/// States: *idle*; *writing* one record, until that is acknowledged; *reading* committed records from the start, until it
/// has them all. Inputs: `write`, `read`, responses, time.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class DefaultClient: @unchecked Sendable {
    /// In milliseconds.
    struct Timings {
        let name: String
        /// How long the broker may wait for its followers.
        let produce: Int32
        /// How long a response may take before the connection is closed.
        let socket: Int64
        let retry: ClosedRange<Int64>
        let reconnect: ClosedRange<Int64>

        static let librdkafka = Timings(
            name: "librdkafka", produce: 30_000, socket: 60_000, retry: 100...1000,
            reconnect: 100...10_000)
        static let java = Timings(
            name: "Java's client", produce: 30_000, socket: 30_000, retry: 100...1000,
            reconnect: 50...1000)
        /// Finds out how soon the cluster is ready.
        static let impatient = Timings(
            name: "an impatient client", produce: 1000, socket: 1500, retry: 100...100,
            reconnect: 50...50)
    }

    /// The connection to one broker, which is made only when a request needs it.
    private final class Peer: LinkOwner {
        let node: SimulatedNode
        var link: ClientLink?
        var waiting: ((ClientLink?) -> Void)?
        var backoff: Backoff
        var nextAttempt = MonotonicTime(nanoseconds: 0)
        private let agenda: Agenda

        init(_ node: SimulatedNode, _ timings: Timings, _ agenda: Agenda) {
            (self.node, self.agenda) = (node, agenda)
            backoff = Backoff(timings.reconnect)
        }

        func linkOpened() { waiting.take()?(link) }

        func linkLost() {
            let lost = link.take()
            // The link would connect again by itself.
            agenda.after(microseconds: 0) { lost?.stop() }
            nextAttempt = agenda.now.adding(milliseconds: backoff.next())
            waiting.take()?(nil)
        }
    }

    private enum Work {
        case writing
        case reading(Range<Int64>)
    }

    let timings: Timings
    /// nil while idle.
    private var current: (work: Work, since: MonotonicTime)?
    /// Milliseconds.
    private var longestFinishedWait: Int64 = 0
    private let scene: ClusterScene
    private unowned let topic: WatchedTopic
    private let peers: [Peer]
    private var leader: (id: Int32, epoch: Int32) = (-1, -1)
    private var backoff: Backoff
    /// The broker that was last connected to.
    private var turn = 0

    init(_ timings: Timings, of topic: WatchedTopic, in cluster: WatchedCluster) {
        (self.timings, self.topic, scene) = (timings, topic, cluster.scene)
        peers = cluster.brokers.map { Peer($0, timings, cluster.scene.agenda) }
        backoff = Backoff(timings.retry)
    }

    deinit { for peer in peers { peer.link?.stop() } }

    /// When it began what it does now; nil while idle.
    var waitingSince: MonotonicTime? { current?.since }

    /// In milliseconds, including the current wait.
    var longestWait: Int64 {
        max(longestFinishedWait, waitingSince.map(scene.agenda.now.milliseconds(since:)) ?? 0)
    }

    /// Does nothing unless it is idle.
    func write() { begin(.writing) }

    /// Does nothing unless it is idle.
    func read(to end: Int64) { begin(.reading(0..<end)) }

    /// The node's event loop that serves this client; nil without a connection.
    func loop(on node: SimulatedNode) -> Int? {
        guard let link = peers.first(where: { $0.node === node })?.link else { return nil }
        return scene.fabric.links.first { link.uses($0.client) }
            .flatMap { node.index(of: $0.server.home) }
    }

    /// Only while it is idle.
    func disconnect(from node: SimulatedNode) {
        peers.first { $0.node === node }?.link.take()?.stop()
    }

    private func begin(_ work: Work) {
        if current != nil { return }
        current = (work, scene.agenda.now)
        backoff.reset()
        scene.onLoop { [weak self] in self?.attempt() }
    }

    private func finish() { (longestFinishedWait, current) = (longestWait, nil) }

    private func attempt() {
        guard let peer = peers.first(where: { Int32($0.node.id) == leader.id }) else {
            return retry()
        }
        switch current?.work {
        case .writing: produce(to: peer)
        case .reading(let offsets): fetch(offsets, from: peer)
        case nil: break
        }
    }

    private func produce(to peer: Peer) {
        var (request, number) = topic.nextRequest()
        request.timeoutMs = timings.produce
        ask(peer, request, version: 9) { [weak self, number] response in
            guard let self else { return }
            guard let result = response?.responses.first?.partitionResponses.first,
                result.errorCode == 0
            else { return retry() }
            peer.backoff.reset()
            topic.noteAcknowledged(number, at: result.baseOffset)
            finish()
        }
    }

    private func fetch(_ offsets: Range<Int64>, from peer: Peer) {
        let request = WatchedTopic.fetchRequest(from: offsets.lowerBound, isolation: 1)
        ask(peer, request, version: 12) { [weak self] response in
            guard let self else { return }
            guard let data = response?.responses.first?.partitions.first,
                let next = topic.checkCommitted(data, from: offsets.lowerBound, on: peer.node)
            else { return retry() }
            peer.backoff.reset()
            if next >= offsets.upperBound { return finish() }
            current?.work = .reading(next..<offsets.upperBound)
            attempt()
        }
    }

    private func retry() {
        let loop = scene.clients.loops[0]
        _ = loop.schedule(at: loop.now.adding(milliseconds: backoff.next())) { [weak self] in
            self?.refresh()
        }
    }

    private func refresh() {
        var request = MetadataRequest()
        (request.topics, request.allowAutoTopicCreation) = (
            [.with { $0.name = WatchedTopic.name }], false
        )
        // The worst choice among those that are connected: the broker that it takes for the leader.
        let open = peers.filter { $0.link?.isOpen == true }
        let peer =
            open.first { Int32($0.node.id) == leader.id } ?? open.first
            ?? peers[(turn + 1) % peers.count]
        ask(peer, request, version: 9) { [weak self] response in
            guard let self else { return }
            guard let partition = response?.topics.first?.partitions.first else { return retry() }
            if partition.leaderEpoch >= leader.epoch {
                leader = (partition.leaderId, partition.leaderEpoch)
            }
            attempt()
        }
    }

    /// `done` gets nil if there is no connection, or if it is lost.
    private func ask<Request: RequestMessage>(
        _ peer: Peer, _ request: Request, version: Int16,
        _ done: @escaping (Request.Response?) -> Void
    ) {
        let send = { [patience = timings.socket] (link: ClientLink?) in
            guard let link else { return done(nil) }
            link.call(request, version: version, patience: patience, mayAskOthers: true) {
                done(try? $0.get())
            }
        }
        if let link = peer.link { return send(link) }
        turn = peers.firstIndex { $0 === peer } ?? 0
        if scene.agenda.now < peer.nextAttempt { return done(nil) }
        peer.waiting = send
        let endpoint = peer.node.endpoint
        peer.link = ClientLink(
            timings.name, to: endpoint, network: scene.clients, judge: scene.judge)
        peer.link?.start(for: peer)
    }
}

internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// One client's connections to the brokers, and what it has been told about the leader of a topic's only partition.
///
/// Like librdkafka and Java's client, it connects only to brokers that it needs. It asks for metadata only after an
/// error, and then a broker to which it is connected, if there is one.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class BrokerConnections: @unchecked Sendable {
    /// The connection to one broker, which is made only when a request needs it.
    final class Peer: LinkOwner {
        let node: SimulatedNode
        fileprivate var link: ClientLink?
        fileprivate var waiting: ((ClientLink?) -> Void)?
        fileprivate var backoff: Backoff
        fileprivate var nextAttempt = MonotonicTime(nanoseconds: 0)
        private let agenda: Agenda

        fileprivate init(_ node: SimulatedNode, _ timings: ClientTimings, _ agenda: Agenda) {
            self.node = node
            self.agenda = agenda
            backoff = Backoff(timings.reconnect)
        }

        /// The broker has served a request, so the next connection to it is made without much delay.
        func noteSuccess() { backoff.reset() }

        func linkOpened() { waiting.take()?(link) }

        func linkLost() {
            let lost = link.take()
            // The link would connect again by itself.
            agenda.after(microseconds: 0) { lost?.stop() }
            nextAttempt = agenda.now.adding(milliseconds: backoff.next())
            waiting.take()?(nil)
        }
    }

    private(set) var leaderEpoch: Int32 = -1
    private var leaderID: Int32 = -1
    private let timings: ClientTimings
    private let topic: String
    private let scene: ClusterScene
    private let peers: [Peer]
    private var backoff: Backoff
    /// The broker that was last connected to.
    private var turn = 0

    init(_ timings: ClientTimings, topic: String, in cluster: WatchedCluster) {
        self.timings = timings
        self.topic = topic
        scene = cluster.scene
        peers = cluster.brokers.map { Peer($0, timings, cluster.scene.agenda) }
        backoff = Backoff(timings.retry)
    }

    deinit { for peer in peers { peer.link?.stop() } }

    /// nil until the metadata names one.
    var leader: Peer? { peer(leaderID) }

    func peer(_ id: Int32) -> Peer? { peers.first { Int32($0.node.id) == id } }

    /// The node's event loop that serves this client; nil without a connection.
    func loop(on node: SimulatedNode) -> Int? {
        guard let link = peer(Int32(node.id))?.link else { return nil }
        return scene.fabric.links.first { link.uses($0.client) }
            .flatMap { node.index(of: $0.server.home) }
    }

    /// No request may be under way.
    func disconnect(from node: SimulatedNode) { peer(Int32(node.id))?.link.take()?.stop() }

    /// The next `retry` is the first of a new piece of work.
    func resetBackoff() { backoff.reset() }

    /// Backs off, asks for metadata until it gets some, and then calls `attempt`.
    func retry(_ attempt: @escaping @Sendable () -> Void) {
        let loop = scene.clients.loops[0]
        _ = loop.schedule(at: loop.now.adding(milliseconds: backoff.next())) { [weak self] in
            self?.refresh(then: attempt)
        }
    }

    private func refresh(then attempt: @escaping @Sendable () -> Void) {
        var request = MetadataRequest()
        request.topics = [.with { $0.name = topic }]
        request.allowAutoTopicCreation = false
        // The worst choice among those that are connected: the broker that it takes for the leader.
        let open = peers.filter { $0.link?.isOpen == true }
        let peer = open.first { $0 === leader } ?? open.first ?? peers[(turn + 1) % peers.count]
        ask(peer, request, version: 9) { [weak self] response in
            guard let self else { return }
            guard let partition = response?.topics.first?.partitions.first else {
                return retry(attempt)
            }
            if partition.leaderEpoch >= leaderEpoch {
                leaderID = partition.leaderId
                leaderEpoch = partition.leaderEpoch
            }
            attempt()
        }
    }

    /// `done` gets nil if there is no connection, or if it is lost.
    func ask<Request: RequestMessage>(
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

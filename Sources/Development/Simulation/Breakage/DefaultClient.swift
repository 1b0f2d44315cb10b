internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Writes or reads the watched topic as a client on its default settings does, and knows only what brokers tell it.
///
/// States: *idle*; *writing* one record, until that is acknowledged; *reading* committed records from the start, until it
/// has them all. Inputs: `write`, `read`, responses, time.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class DefaultClient: WatchedProducer, @unchecked Sendable {
    private enum Work {
        case writing
        case reading(Range<Int64>)
    }

    let timings: ClientTimings
    /// nil while idle.
    private var current: (work: Work, since: MonotonicTime)?
    /// Milliseconds.
    private var longestFinishedWait: Int64 = 0
    private let scene: ClusterScene
    private unowned let topic: WatchedTopic
    private let connections: BrokerConnections

    init(_ timings: ClientTimings, of topic: WatchedTopic, in cluster: WatchedCluster) {
        self.timings = timings
        self.topic = topic
        scene = cluster.scene
        connections = BrokerConnections(timings, topic: WatchedTopic.name, in: cluster)
    }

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
    func loop(on node: SimulatedNode) -> Int? { connections.loop(on: node) }

    /// Only while it is idle.
    func disconnect(from node: SimulatedNode) { connections.disconnect(from: node) }

    private func begin(_ work: Work) {
        if current != nil { return }
        current = (work, scene.agenda.now)
        connections.resetBackoff()
        scene.onLoop { [weak self] in self?.attempt() }
    }

    private func finish() { (longestFinishedWait, current) = (longestWait, nil) }

    private func attempt() {
        guard let peer = connections.leader else { return retry() }
        switch current?.work {
        case .writing: produce(to: peer)
        case .reading(let offsets): fetch(offsets, from: peer)
        case nil: break
        }
    }

    private func produce(to peer: BrokerConnections.Peer) {
        var (request, number) = topic.nextRequest()
        request.timeoutMs = timings.produce
        connections.ask(peer, request, version: 9) { [weak self, number] response in
            guard let self else { return }
            guard let result = response?.responses.first?.partitionResponses.first,
                result.errorCode == 0
            else { return retry() }
            peer.noteSuccess()
            topic.noteAcknowledged(number, at: result.baseOffset)
            finish()
        }
    }

    private func fetch(_ offsets: Range<Int64>, from peer: BrokerConnections.Peer) {
        let request = WatchedTopic.fetchRequest(from: offsets.lowerBound, isolation: 1)
        connections.ask(peer, request, version: 12) { [weak self] response in
            guard let self else { return }
            guard let data = response?.responses.first?.partitions.first,
                let next = topic.checkCommitted(data, from: offsets.lowerBound, on: peer.node)
            else { return retry() }
            peer.noteSuccess()
            if next >= offsets.upperBound { return finish() }
            current?.work = .reading(next..<offsets.upperBound)
            attempt()
        }
    }

    private func retry() { connections.retry { [weak self] in self?.attempt() } }
}

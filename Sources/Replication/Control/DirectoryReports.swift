internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusWireProtocol

/// Tells the controller in which log directories replicas are, until the metadata shows it: a replica that is
/// assigned to a lost directory is never in sync. The control loop owns it.
final class DirectoryReports {
    private let node: BrokerID
    private let epoch: BrokerEpoch
    private let cluster: any ClusterControl
    private let scope: Scope
    /// The last directory reported for each replica. It may move again before the metadata shows a move.
    private var newest: [TopicID: [PartitionIndex: UUID128]] = [:]

    init(node: BrokerID, epoch: BrokerEpoch, cluster: any ClusterControl, scope: Scope) {
        self.node = node
        self.epoch = epoch
        self.cluster = cluster
        self.scope = scope
    }

    func add(_ places: ReplicaPlaces) {
        let image = cluster.newestImage
        newest = newest.filter { image.topic($0.key) != nil }
        for (directory, replicas) in places {
            for (topic, index) in replicas { newest[topic, default: [:]][index] = directory }
        }
        report(places, Backoff(1000...60_000))
    }

    /// - Parameter backoff: from each report to the check whether it has worked.
    private func report(_ places: ReplicaPlaces, _ backoff: Backoff) {
        let image = cluster.newestImage
        guard image.metadataVersion.recordsDirectories, image.broker(node)?.epoch == epoch else {
            return
        }
        let open = unknown(places, to: image)
        if open.isEmpty { return }
        send(AssignReplicasToDirsRequest(open, of: node, epoch)) { [self] in
            var backoff = backoff
            let delay = backoff.next()
            scope.schedule(after: delay) { [self, backoff] in report(open, backoff) }
        }
    }

    /// Sends the request in parts, one at a time. Calls `done` after the last, or after a failure.
    private func send(_ request: AssignReplicasToDirsRequest, done: @escaping () -> Void) {
        let (first, rest) = request.split()
        cluster.send(
            first,
            scope.callback { [self] result in
                guard let rest, case .success = result else { return done() }
                send(rest, done: done)
            })
    }

    /// The current directories of those replicas that the metadata has elsewhere on this broker.
    private func unknown(_ places: ReplicaPlaces, to image: MetadataImage) -> ReplicaPlaces {
        var open: ReplicaPlaces = [:]
        for (reported, replicas) in places {
            for (topic, index) in replicas {
                let directory = newest[topic]?[index] ?? reported
                let known = image.topic(topic)?[index]?.directory(on: node)
                if known == nil || known == directory { continue }
                open[directory, default: []].append((topic, index))
            }
        }
        return open
    }
}

/// Replicas by the id of the directory that they lie in.
package typealias ReplicaPlaces = [UUID128: [(TopicID, PartitionIndex)]]

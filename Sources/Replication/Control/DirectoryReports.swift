internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Tells the controller in which log directory replicas lie, again and again until the metadata shows it:
/// a replica that counts as lying in a lost directory is never in sync.
///
/// Callable from any thread.
struct DirectoryReports: Sendable {
    /// From a report to the look whether it has worked, in milliseconds.
    private static let pauses: ClosedRange<Int64> = 1000...60_000

    let node: BrokerID
    let epoch: BrokerEpoch
    let cluster: any ClusterControl
    private let newest = NewestPlaces()

    func send(_ places: ReplicaPlaces) {
        newest.note(places, cluster.newestImage)
        send(places, pause: Self.pauses.lowerBound)
    }

    private func send(_ places: ReplicaPlaces, pause: Int64) {
        let image = cluster.newestImage
        guard image.metadataVersion.recordsDirectories, image.broker(node)?.epoch == epoch else {
            return
        }
        let open = unknown(places, to: image)
        if open.isEmpty { return }
        send(AssignReplicasToDirsRequest(open, of: node, epoch)) {
            let loop = cluster.loop
            loop.execute {
                _ = loop.schedule(at: loop.now.adding(milliseconds: pause)) {
                    send(open, pause: min(2 * pause, Self.pauses.upperBound))
                }
            }
        }
    }

    /// Sends the request in parts, one at a time. Calls `done` after the last, or after a failure.
    private func send(_ request: AssignReplicasToDirsRequest, done: @escaping @Sendable () -> Void)
    {
        let (first, rest) = request.split()
        cluster.send(first) { result in
            guard let rest, case .success = result else { return done() }
            send(rest, done: done)
        }
    }

    /// Where those replicas lie by now that the metadata has elsewhere. Without replicas that this broker
    /// no longer has.
    private func unknown(_ places: ReplicaPlaces, to image: MetadataImage) -> ReplicaPlaces {
        var open: ReplicaPlaces = [:]
        for (reported, replicas) in places {
            for (topic, index) in replicas {
                let directory = newest.directory(of: topic, index) ?? reported
                let known = image.topic(topic)?[index]?.directory(on: node)
                if known == nil || known == directory { continue }
                open[directory, default: []].append((topic, index))
            }
        }
        return open
    }
}

/// Where replicas were said to lie last. A replica may move again before the metadata shows where it was.
private final class NewestPlaces: Sendable {
    private let places = Mutex<[TopicID: [PartitionIndex: UUID128]]>([:])

    /// Forgets topics that are gone.
    func note(_ new: ReplicaPlaces, _ image: MetadataImage) {
        places.withLock { places in
            places = places.filter { image.topic($0.key) != nil }
            for (directory, replicas) in new {
                for (topic, index) in replicas { places[topic, default: [:]][index] = directory }
            }
        }
    }

    func directory(of topic: TopicID, _ index: PartitionIndex) -> UUID128? {
        places.withLock { $0[topic]?[index] }
    }
}

/// Replicas by the id of the directory that they lie in.
package typealias ReplicaPlaces = [UUID128: [(TopicID, PartitionIndex)]]

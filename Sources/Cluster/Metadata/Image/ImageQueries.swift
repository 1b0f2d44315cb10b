package import ApusPrimitives

/// A broker as a client is told of it.
package struct ReachableBroker: Sendable {
    package let id: BrokerID
    package let host: String
    package let port: Int32
    package let rack: String?
    package let isFenced: Bool
}

extension MetadataImage {
    /// The brokers with an address on the listener of that name, in the order of their ids.
    package func reachableBrokers(
        on listener: String, includingFenced: Bool = false
    ) -> [ReachableBroker] {
        var found: [ReachableBroker] = []
        for id in brokers.keys {
            guard let broker = brokers[id], includingFenced || !broker.isFenced,
                let endpoint = broker.endpoints.first(where: { $0.name == listener })
            else { continue }
            found.append(
                ReachableBroker(
                    id: id, host: endpoint.host, port: Int32(endpoint.port), rack: broker.rack,
                    isFenced: broker.isFenced))
        }
        return found
    }
}

extension TopicImage {
    /// Topics that the brokers keep for themselves.
    package var isInternal: Bool { InternalTopics.contains(name) }

    package func hasPartition(_ index: Int32) -> Bool { index >= 0 && index < partitions.count }
}

extension PartitionImage {
    /// Replicas whose broker or log directory is not there.
    package func offlineReplicas(in image: MetadataImage) -> [Int32] {
        replicas.filter { !image.isOnline($0, for: self) }.map(\.rawValue)
    }
}

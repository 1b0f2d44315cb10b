package import ApusBalancing
internal import ApusClient
package import ApusPrimitives

/// How large replicas are, as far as their brokers tell this user.
package struct ReplicaSizes {
    let directories: [LogDirectoryUse]
    /// Why some brokers did not tell.
    let failures: [ClientError]
    private var sizes: [TopicPartition: [BrokerID: Int64]] = [:]

    package init(_ session: any AdminSession) async throws {
        (directories, failures) = try await session.admin.logDirectories()
        for directory in directories {
            for (partition, size) in directory.sizes {
                // During a move between directories a broker has two. No sum of these may overflow.
                let known = sizes[partition]?[directory.broker] ?? 0
                sizes[partition, default: [:]][directory.broker] = min(max(size, known), 1 << 48)
            }
        }
    }

    /// Of the partition's largest replica.
    func bytes(of partition: TopicPartition) -> Int64? { sizes[partition]?.values.max() }

    /// What the new replicas have copied, and what they have to copy in all; nil if no size is known.
    package func progress(of partition: TopicPartition, on added: [BrokerID]) -> (
        copied: Int64, total: Int64
    )? {
        guard let whole = bytes(of: partition) else { return nil }
        let copied = added.total { sizes[partition]?[$0] ?? 0 }
        return copied.flatMap { copied in added.total { _ in whole }.map { (copied, $0) } }
    }
}

extension AdminSession {
    /// The cluster as it will be when the reassignments under way have ended. A broker that is fenced or
    /// cordoned is closed, and one that is not registered is left out.
    package func layout(_ sizes: ReplicaSizes) async throws
        -> ClusterLayout
    {
        var brokers: [ClusterLayout.Broker] = []
        for known in try await admin.brokers() {
            let directories = sizes.directories.filter { $0.broker == known.id && !$0.isOffline }
            let isClosed =
                known.isFenced ? true : await isCordoned(known.id, directories.map(\.path))
            var broker = ClusterLayout.Broker(
                known.id, rack: known.rack, state: isClosed ? .closed : .open)
            broker.freeBytes =
                directories.compactMap(\.freeBytes).total { $0 }.flatMap {
                    directories.contains { $0.freeBytes != nil } ? $0 : nil
                } ?? .max
            broker.spareBytes = broker.freeBytes
            brokers.append(broker)
        }
        let (topics, replicas) = try await targetReplicas()
        return ClusterLayout(
            brokers: brokers,
            topics: topics.map { topic in
                .init(
                    topic.name,
                    partitions: topic.partitionIDs.map {
                        .init(
                            $0.partition, replicas: replicas[$0] ?? [],
                            bytes: sizes.bytes(of: $0) ?? 0)
                    })
            })
    }

    /// All topics, and the replicas of every partition; where they are changing, those that it is getting.
    func targetReplicas() async throws -> (
        topics: [ClusterMetadata.Topic], replicas: [TopicPartition: [BrokerID]]
    ) {
        // The metadata lists old and new replicas alike, also those of a move that ends while it is read.
        let earlier = try await admin.reassignments()
        let topics = try await cluster.describe(topics: nil, by: deadline).topics
        let later = try await admin.reassignments()
        var replicas: [TopicPartition: [BrokerID]] = [:]
        for topic in topics {
            for (id, partition) in zip(topic.partitionIDs, topic.partitions) {
                replicas[id] = partition.replicas
            }
        }
        for change in earlier.filter({ replicas[$0.partition] == $0.replicas }) + later {
            replicas[change.partition] = change.replicas.filter { !change.removing.contains($0) }
        }
        return (topics, replicas)
    }

    /// False if this user may not read the broker's settings. The controller then refuses the move.
    private func isCordoned(_ broker: BrokerID, _ paths: [String]) async -> Bool {
        let settings = try? await admin.settings(of: .broker(broker))
        let value = settings?.first { $0.name == "cordoned.log.dirs" }?.value ?? ""
        let cordoned = value.split(separator: ",").map { $0.filter { $0 != " " } }
        return cordoned.contains("*") || !paths.isEmpty && paths.allSatisfy(cordoned.contains)
    }
}

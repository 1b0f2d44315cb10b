internal import ApusClient
internal import ApusKeyPlacement
internal import ApusPrimitives

/// Chooses the target's partition for each record of `apus copy`, so that a key stays in one partition.
///
/// A copy cannot be continued. So whatever the topics' newest keys show to be wrong fails it at its start.
struct CopyPlacement {
    private static let advice = "name a partitioner in the client settings for the target's cluster"

    /// Whether each record keeps its partition. Otherwise the producer places those without a key.
    let keepsPartitions: Bool
    private let target: String
    /// The target's keys. nil leaves all keys to the producer.
    private var keys: KeyPlacement?
    /// For the keys about which the target says nothing.
    private var hash = KeyHash.murmur2

    /// - Parameter readsKeys: false if the user has named a partitioner, or if the target is empty and has
    ///   the source's partitions.
    init(
        from source: (partitions: [TopicPartition], cluster: Cluster),
        to target: (name: String, count: Int, cluster: Cluster), readsKeys: Bool
    ) async throws {
        self.target = target.name
        let isAlike = source.partitions.count == target.count
        guard readsKeys, target.count > 1 else {
            keepsPartitions = isAlike
            if readsKeys, !isAlike {
                try Self.requireOrder(in: await Self.keys(of: source.partitions, source.cluster))
            }
            return
        }
        let partitions = (0..<target.count).map {
            TopicPartition(topic: target.name, partition: PartitionIndex(Int32($0)))
        }
        let theirs = try await Self.keys(of: partitions, target.cluster)
        let ours = try await Self.keys(of: source.partitions, source.cluster)
        keepsPartitions = isAlike && Self.agree(ours, theirs)
        if keepsPartitions { return }
        try Self.requireOrder(in: ours)
        (keys, hash) = (theirs, ours.likely ?? .murmur2)
        for key in ours.sample.homes.keys { _ = try partition(of: key) }
    }

    /// For a record that does not keep its partition. nil leaves the choice to the producer.
    func partition(of key: Bytes?) throws -> PartitionIndex? {
        guard let keys, let key, !key.isEmpty else { return nil }
        let home: Int?
        do { home = try keys.partition(of: key) } catch {
            throw ClientError.invalid("the copy has \(error), in \"\(target)\"; \(Self.advice)")
        }
        let index = home ?? hash.partition(of: key, among: keys.sample.partitionCount)
        return PartitionIndex(Int32(index))
    }

    /// Records of one key from several partitions would meet in any order, and an old value could end up last.
    private static func requireOrder(in source: KeyPlacement) throws {
        guard let homes = source.sample.homes.values.first(where: { $0.count > 1 }) else { return }
        throw ClientError.invalid(
            "the source has \(KeyPlacement.Doubt.split(homes)), whose order the copy would lose; copy into a "
                + "new topic, or \(advice)")
    }

    /// Whether two topics with equally many partitions place their keys alike.
    private static func agree(_ source: KeyPlacement, _ target: KeyPlacement) -> Bool {
        if source.sample.homes.isEmpty || target.sample.homes.isEmpty { return true }
        let sharesHash =
            source.usual == target.usual || source.fitting.contains(where: target.fitting.contains)
        // A few keys whose writer has chosen their partitions often fit a hash by chance.
        return (sharesHash || source.usual == nil && !target.isConclusive)
            && source.sample.homes.allSatisfy { key, homes in
                target.sample.homes[key]?.isDisjoint(with: homes) != true
            }
    }

    private static func keys(of partitions: [TopicPartition], _ cluster: Cluster) async throws
        -> KeyPlacement
    {
        do { return KeyPlacement(try await KeySample.of(partitions, cluster)) } catch {
            let cause = (error as? KafkaError)?.underlying ?? error as? ClientError
            guard let cause, !cause.isUnreachable else { throw cause ?? error }
            throw ClientError.invalid(
                "reading where the topics keep their keys failed: \(cause); \(advice)")
        }
    }
}

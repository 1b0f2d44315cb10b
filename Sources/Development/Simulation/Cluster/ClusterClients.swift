internal import ApusPrimitives

// The clients of `Clients/` as a cluster's seeds have them.

extension ClusterLink {
    convenience init(_ name: String, of topic: SimulatedTopic, in scene: ClusterScene, seed: UInt64)
    {
        self.init(
            name, of: topic, nodes: scene.nodes, network: scene.clients, judge: scene.judge,
            seed: seed)
    }
}

extension SimulatedProducer {
    /// One that waits for each batch. Unless it is idempotent, it uses acks=1 and expects nothing: what a deposed
    /// leader has of its batches is what others have to cut off.
    ///
    /// - Parameter handoverAcks: for one that writes without a pause beside a planned change of leader.
    convenience init(
        _ number: Int32, of topic: SimulatedTopic, partition: Int, isIdempotent: Bool,
        handoverAcks: Int16? = nil, in scene: ClusterScene, seed: UInt64
    ) {
        var random = SeededRandom(seed: seed)
        let paces: [ClosedRange<Int64>] = [5...50, 20...300, 100...1000]
        let settings = Settings(
            acks: handoverAcks ?? (isIdempotent ? -1 : 1), isIdempotent: isIdempotent,
            retries: isIdempotent ? .always : handoverAcks == nil ? .never : .atNextLeader,
            waitsForEach: true, version: 12,
            pace: handoverAcks == nil ? paces[random.below(paces.count)] : 0...0,
            recordsPerBatch: 1...5, padding: 0...199, timeouts: [300, 2000, 10_000])
        let link = ClusterLink("producer-\(number)", of: topic, in: scene, seed: random.next())
        self.init(
            number, on: link, partition: partition, settings: settings, clock: scene.agenda.clock,
            trace: scene.trace, random: random)
    }
}

extension SimulatedConsumer {
    convenience init(
        _ name: String, of topic: SimulatedTopic, partition: Int, in scene: ClusterScene,
        seed: UInt64
    ) {
        var random = SeededRandom(seed: seed)
        // A replica that moves between log directories has another name on disk for a while.
        let settings = Settings(
            partition: partition, usesSession: false, partitionMaxBytes: [1000, 100_000],
            thinkTime: 0...20, checksDisks: topic.isFlushed && scene.directories.count == 1)
        let link = ClusterLink(name, of: topic, in: scene, seed: random.next())
        self.init(name, on: link, settings: settings, random: random)
    }
}

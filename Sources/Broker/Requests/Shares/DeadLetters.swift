internal import ApusConnections
internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Consecutive records that a share group has given up on. Each gets a letter of its own.
struct DeadLetter: Equatable, Sendable {
    var first: Offset
    var last: Offset
    var deliveryCount: Int16
    var cause: DeliveryFailure
}

/// Writes dead letters (KIP-1191) to the topic that a share group names, on this broker or another.
///
/// The letters of one call go out in order, one batch at a time, with acks -1. Batches are built on a
/// background thread, because copies are read from the disk.
struct DeadLetters: Sendable {
    typealias Done = @Sendable (Refusal?) -> Void
    typealias Progress = @Sendable (_ letterCount: Int) -> Void

    private let view: CurrentView
    let peers: PeerDirectory
    private let creation: TopicCreation
    private let world: World

    init(_ coordinators: Coordinators, view: CurrentView, world: World) {
        self.view = view
        peers = coordinators.deadLetterPeers
        creation = coordinators.topicCreation
        self.world = world
    }

    /// Makes one attempt. From any thread that holds no lock.
    ///
    /// - Parameters:
    ///   - progress: called for each batch that is committed, so that a retry can leave its letters out.
    ///   - done: called once, on any thread, maybe before this returns; with nil when all letters are
    ///     committed. After a failure the next batch may be written too.
    func write(
        _ letters: [DeadLetter], of key: SharePartitionKey, settings: ShareGroupSettings,
        progress: @escaping Progress = { _ in }, _ done: @escaping Done
    ) {
        guard let topic = settings.deadLetterTopic else {
            return done(Refusal(.invalidConfig, "the group has no dead-letter topic"))
        }
        if let problem = settings.problem(withDeadLetterTopic: topic) {
            return done(Refusal(.invalidConfig, problem))
        }
        let start: @Sendable () -> Void = {
            do throws(Refusal) {
                let (batches, target) = try plan(letters, of: key, to: topic, settings)
                send(batches, to: target, progress, done)
            } catch {
                done(error)
            }
        }
        guard settings.createsDeadLetterTopics, view.now.image.topic(named: topic) == nil else {
            return start()
        }
        let own = [
            (ShareGroupSettings.deadLetterSwitch, "true"), ("message.timestamp.type", "CreateTime"),
            ("cleanup.policy", "delete"),
        ]
        creation.create(topic, settings: own) {
            if let refusal = $0 { done(refusal) } else { start() }
        }
    }

    private func plan(
        _ letters: [DeadLetter], of key: SharePartitionKey, to name: String,
        _ settings: ShareGroupSettings
    ) throws(Refusal) -> (DeadLetterBatches, TopicPartition) {
        let now = view.now
        let topic = try now.deadLetterTopic(named: name)
        let source = try now.topicName(key.topic)
        let limits = now.configuration(ofTopic: name)
        let batches = DeadLetterBatches(
            letters, of: key, topic: source,
            from: try now.partition(source, key.partition.rawValue),
            copies: settings.copiesDeadLetters,
            limit: min(limits.maxMessageBytes, now.settings.maxRequestBytes / 2),
            contentLimit: now.settings.maxRequestBytes)
        let index = key.partition.rawValue % Int32(topic.partitions.count)
        return (batches, TopicPartition(topic: name, partition: PartitionIndex(index)))
    }

    private func send(
        _ batches: DeadLetterBatches, to target: TopicPartition, _ progress: @escaping Progress,
        _ done: @escaping Done
    ) {
        if batches.isEmpty { return done(nil) }
        let isAccepted = world.background.submit(to: .requests) {
            do throws(Refusal) {
                let (batch, rest) = try batches.next(at: view.clocks.time(by: world.clock).stamp)
                produce(batch.bytes, to: target) { refusal in
                    guard let refusal else {
                        progress(batch.letterCount)
                        return send(rest, to: target, progress, done)
                    }
                    // The leader may have another limit than this broker, or recompress the batch.
                    guard [.messageTooLarge, .recordListTooLarge].contains(refusal.code),
                        let smaller = batches.smaller(than: batch)
                    else { return done(refusal) }
                    send(smaller, to: target, progress, done)
                }
            } catch {
                done(error)
            }
        }
        if !isAccepted { done(Refusal(.requestTimedOut, "the broker is too busy")) }
    }

    /// On a background thread.
    func produce(_ batch: Bytes, to target: TopicPartition, _ done: @escaping Done) {
        let request = ProduceRequest(own: batch, to: target)
        let now = view.now
        let leader = now.image.partition(target)?.leader ?? .none
        if leader == now.settings.nodeID { return append(request, in: now, done) }
        peers.produce(request, to: target, at: leader, done)
    }

    /// Takes the path of any produce request, so that the topic's settings apply.
    private func append(_ request: ProduceRequest, in cluster: ClusterView, _ done: @escaping Done)
    {
        let flat = FlatProduceRequest(request, version: ProduceRequest.ownVersions.upperBound)
        var memo = ConnectionMemo()
        var append = ProduceAppend(flat, correlationID: 0, cluster: cluster, &memo)
        var budget = ValidationBudget(
            .background, contentLimit: cluster.settings.maxRequestBytes, pool: DecompressionPool())
        _ = append.run(&budget, in: world, view.clocks, &memo)
        guard let wait = append.waits.first else { return done(append.refused) }
        wait.whenOver(done)
    }
}

extension ClusterView {
    /// Why dead letters may not get into this topic, or may not stay there; nil if there is no such reason.
    func problem(withDeadLetterTopic name: String) -> String? {
        let defaults = settings.groups.share
        if let problem = defaults.problem(withDeadLetterTopic: name) { return problem }
        if defaults.createsDeadLetterTopics, image.topic(named: name) == nil { return nil }
        do throws(Refusal) { _ = try deadLetterTopic(named: name) } catch { return error.message }
        guard configuration(ofTopic: name).compacts else { return nil }
        return "the dead-letter topic \(name) is compacted, so it refuses letters without a key"
    }

    fileprivate func deadLetterTopic(named name: String) throws(Refusal) -> TopicImage {
        let subject = "the dead-letter topic \(name)"
        guard let topic = image.topic(named: name), topic.partitions.count > 0 else {
            throw Refusal(.unknownTopicOrPartition, "\(subject) does not exist")
        }
        guard image.acceptsDeadLetters(name) else {
            throw Refusal(
                .invalidConfig,
                "\(subject) does not have \(ShareGroupSettings.deadLetterSwitch)=true")
        }
        return topic
    }

    func configuration(ofTopic name: String) -> TopicConfiguration {
        TopicConfiguration(
            overrides: image.configuration(of: ConfigResource(.topic, name)).dictionary,
            broker: settings)
    }
}

internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Metadata, versions 0 to 13: brokers, topics and who leads which partition, from one image.
///
/// - Topics by name, by id from 10 on (KIP-516); all of them for null, and for an empty list in
///   version 0.
/// - An unknown topic is created where `auto.create.topics.enable` and the request allow it; the
///   answer then waits for the creation and describes the new topic, where Kafka makes the client
///   ask again. It stays unknown while the client is over its `controller_mutation_rate`.
/// - Brokers are listed with their address on the listener that was asked.
/// - If all brokers are fenced, a response with topics lists them anyway. Otherwise librdkafka would forget every
///   broker, and not reconnect.
/// - The controller id is this broker's own, where Kafka names a random one.
struct MetadataHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...13

    let view: CurrentView
    let topicCreation: TopicCreation
    let allowsAutoCreation: Bool

    func isLarge(_ request: MetadataRequest, version: Int16) -> Bool {
        let image = view.now.image
        // In version 0 an empty list asks for all.
        let named = request.topics?.map {
            image.topic($0.topicId) ?? $0.name.flatMap(image.topic(named:))
        }
        var partitions = 0
        func isTooMany(with topic: TopicImage?) -> Bool {
            partitions += topic?.partitions.count ?? 0
            return partitions > Self.elementsOnLoop
        }
        if let named, !named.isEmpty || version > 0 { return named.contains(where: isTooMany) }
        return image.topics.count > Self.elementsOnLoop
            || image.topicsByName.contains(where: isTooMany)
    }

    /// Create is needed only where a topic would be created.
    func restrict(_ request: inout MetadataRequest, to access: Access) -> Verdict<MetadataResponse>
    {
        if !allowsAutoCreation { request.allowAutoTopicCreation = false }
        return request.restrict(to: access)
    }

    func handle(_ request: MetadataRequest, _ call: Call<MetadataResponse>) {
        let image = view.now.image
        let missing = missingTopics(request, image, version: call.version)
        guard !missing.isEmpty else { return call.answer(describe(request, call, failures: [:])) }
        topicCreation.create(missing, for: call.client) { failures in
            call.answer(describe(request, call, failures: failures))
        }
    }

    private func missingTopics(
        _ request: MetadataRequest, _ image: MetadataImage, version: Int16
    ) -> [String] {
        guard allowsAutoCreation, request.allowAutoTopicCreation else { return [] }
        return (request.topics ?? []).compactMap { topic in
            guard let name = topic.name, topic.topicId == .zero else { return nil }
            return image.topic(named: name) == nil ? name : nil
        }
    }

    /// - Parameter failures: why topics that were to be created were not.
    private func describe(
        _ request: MetadataRequest, _ call: Call<MetadataResponse>, failures: [ExactString: Refusal]
    ) -> MetadataResponse {
        let image = view.now.image
        var response = MetadataResponse()
        response.clusterId = image.clusterID
        let withOperations = request.includeTopicAuthorizedOperations
        if let asked = request.topics, !(call.version == 0 && asked.isEmpty) {
            var named = NamedOnce<TopicKey>()
            for topic in asked
            where named.insert(TopicKey(name: topic.name?.exact, id: topic.topicId)) {
                response.topics.append(
                    describe(topic, image, failures: failures, withOperations: withOperations))
            }
        } else {
            for topic in image.topicsByName {
                response.topics.append(topic.described(in: image, withOperations: withOperations))
            }
        }
        let (listener, own) = (call.connection.listenerName, view.now.settings.nodeID)
        var brokers = image.reachableBrokers(on: listener)
        if brokers.isEmpty, !response.topics.isEmpty {
            brokers = image.reachableBrokers(on: listener, includingFenced: true)
        }
        response.brokers = brokers.messages { broker, node in
            (broker.nodeId, broker.rack) = (node.id.rawValue, node.rack)
            (broker.host, broker.port) = (node.host, node.port)
        }
        response.controllerId = brokers.forwarder(preferring: own).rawValue
        if request.includeClusterAuthorizedOperations {
            response.clusterAuthorizedOperations = AuthorizedOperations.cluster
        }
        return response
    }

    /// What a request names a topic by.
    private struct TopicKey: Hashable {
        let name: ExactString?
        let id: TopicID
    }

    private func describe(
        _ asked: MetadataRequest.MetadataRequestTopic, _ image: MetadataImage,
        failures: [ExactString: Refusal], withOperations: Bool
    ) -> MetadataResponse.MetadataResponseTopic {
        let found =
            asked.topicId == .zero
            ? asked.name.flatMap { image.topic(named: $0) } : image.topic(asked.topicId)
        if let found { return found.described(in: image, withOperations: withOperations) }
        var topic = MetadataResponse.MetadataResponseTopic()
        topic.name = asked.name
        topic.topicId = asked.topicId
        let code: ErrorCode
        if asked.topicId != .zero {
            code = .unknownTopicId
        } else if let name = asked.name, let refusal = failures[name] {
            code = refusal.code
        } else if let name = asked.name, TopicName.problem(with: name) != nil {
            code = .invalidTopicException
        } else {
            code = .unknownTopicOrPartition
        }
        topic.errorCode = code.rawValue
        return topic
    }
}

extension [ReachableBroker] {
    /// The broker that clients are told is the controller. Any broker forwards their requests, but
    /// only the one that responds is sure to be alive.
    func forwarder(preferring own: BrokerID) -> BrokerID {
        let unfenced = first { $0.id == own && !$0.isFenced } ?? first { !$0.isFenced }
        return unfenced?.id ?? BrokerID.none
    }
}

extension TopicImage {
    fileprivate func described(
        in image: MetadataImage, withOperations: Bool
    ) -> MetadataResponse.MetadataResponseTopic {
        var topic = MetadataResponse.MetadataResponseTopic()
        topic.name = name
        topic.topicId = id
        topic.isInternal = isInternal
        topic.partitions.reserveCapacity(partitions.count)
        for partition in partitions {
            var described = MetadataResponse.MetadataResponsePartition()
            described.partitionIndex = partition.index.rawValue
            described.leaderId = partition.leader.rawValue
            described.leaderEpoch = partition.leaderEpoch.rawValue
            described.replicaNodes = partition.replicas.map(\.rawValue)
            described.isrNodes = partition.isr.map(\.rawValue)
            described.offlineReplicas = partition.offlineReplicas(in: image)
            if partition.leader == .none {
                described.errorCode = ErrorCode.leaderNotAvailable.rawValue
            }
            topic.partitions.append(described)
        }
        if withOperations { topic.topicAuthorizedOperations = AuthorizedOperations.topic }
        return topic
    }
}

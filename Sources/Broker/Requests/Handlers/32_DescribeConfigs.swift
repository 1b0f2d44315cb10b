internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// DescribeConfigs, versions 1 to 4: settings, each with where its value comes from.
///
/// - Of topics, of this broker, of all brokers (a broker with an empty name), and of single groups
///   (KIP-848), also of groups that do not exist.
/// - Of a daemon's one logger (KIP-412). A controller describes itself as a broker does (KIP-919).
/// - A broker's throttle rates are left out while they are unset, unless the request names them.
/// - There are no subscriptions to client metrics: they are described as without settings.
///   Other types of resources are refused with INVALID_REQUEST.
/// - A resource that is named again is passed over. A request for more than a million resources and
///   settings, or than `memory.max` has room for, closes its connection.
struct DescribeConfigsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...4
    /// Each resource has dozens of settings.
    static let elementsOnLoop = 20

    let image: @Sendable () -> MetadataImage
    let broker: BrokerConfiguration
    var logger: RootLogger?
    /// How many resources and settings one answer may hold. A setting takes about 300 bytes, and the
    /// name of a group that does not exist is short.
    var entryLimit = 1_000_000

    /// What a request names a resource by.
    private struct ResourceKey: Hashable {
        let type: Int8
        let name: ExactString
    }

    func handle(_ request: DescribeConfigsRequest, _ call: Call<DescribeConfigsResponse>) {
        let image = image()
        var response = DescribeConfigsResponse()
        var named = NamedOnce<ResourceKey>()
        var entryCount = 0
        let entryLimit = min(entryLimit, call.rules.maximumMemory / 128)
        let settings = image.settings(of: broker)
        for resource in request.resources
        where named.insert(.init(type: resource.resourceType, name: resource.resourceName.exact)) {
            var result = DescribeConfigsResponse.DescribeConfigsResult()
            result.resourceType = resource.resourceType
            result.resourceName = resource.resourceName
            do throws(Refusal) {
                // None named, as null, stands for all.
                let wanted = (resource.configurationKeys ?? []).exactSet
                result.configs = try entries(of: resource, in: image, settings)
                    .filter { wanted.isEmpty ? !$0.isUnsetThrottle : wanted.contains($0.name) }
                    .map { $0.described(for: request) }
            } catch {
                result.fail(error)
            }
            response.results.append(result)
            entryCount += 1 + result.configs.count
            if entryCount > entryLimit {
                return call.close(
                    "it asked for more than \(entryLimit) resources and settings at once")
            }
        }
        call.answer(response)
    }

    private func entries(
        of resource: DescribeConfigsRequest.DescribeConfigsResource, in image: MetadataImage,
        _ settings: BrokerConfiguration
    ) throws(Refusal) -> [ConfigurationEntry] {
        let name = resource.resourceName
        switch ConfigResourceType(rawValue: resource.resourceType) {
        case .topic:
            if let problem = TopicName.problem(with: name) {
                throw Refusal(.invalidTopicException, problem)
            }
            guard let topic = image.topic(named: name) else {
                throw Refusal(.unknownTopicOrPartition, "there is no topic '\(name)'")
            }
            let own = image.configuration(of: ConfigResource(.topic, name)).dictionary
            let minimum = image.configuredMinimumInSync(of: topic.id)
            return TopicConfiguration.entries(overrides: own, broker: settings).map {
                $0.withDefault(minimum, of: MetadataImage.minimumSetting)
            }
        case .broker where name.isEmpty:
            return settings.clusterDefaultEntries
        case .broker:
            try requireThisBroker(name)
            // Programs such as Debezium read the default, and ask for that many replicas.
            let replicas = image.defaultReplicaCount
            return settings.entries.map {
                $0.withDefault(replicas, of: "default.replication.factor")
            }
        case .brokerLogger:
            try requireThisBroker(name)
            return logger.map { [ConfigurationEntry(logger: RootLogger.name, level: $0.level)] }
                ?? []
        case .clientMetrics:
            if name.isEmpty { throw Refusal(.invalidRequest, "a subscription's name is expected") }
            return []
        case .group:
            if name.isEmpty { throw Refusal(.invalidRequest, "a group's id is expected") }
            let own = image.configuration(of: ConfigResource(.group, name)).dictionary
            return GroupConfiguration.entries(own: own, broker: settings)
        case nil:
            throw Refusal(
                .invalidRequest, "unknown resource type \(resource.resourceType)")
        }
    }

    private func requireThisBroker(_ name: String) throws(Refusal) {
        guard name == "\(broker.nodeID)" else {
            throw Refusal(
                .invalidRequest, "this is broker \(broker.nodeID), it cannot describe '\(name)'")
        }
    }
}

extension ConfigurationEntry {
    fileprivate func described(
        for request: DescribeConfigsRequest
    ) -> DescribeConfigsResponse.DescribeConfigsResourceResult {
        var result = DescribeConfigsResponse.DescribeConfigsResourceResult()
        result.name = name
        result.value = value
        result.readOnly = isReadOnly
        result.isDefault = source == .defaultValue
        result.configSource = source.rawValue
        result.isSensitive = isSensitive
        result.configType = kind.rawValue
        if request.includeDocumentation { result.documentation = documentation }
        if request.includeSynonyms {
            result.synonyms = synonyms.messages { synonym, known in
                synonym.name = known.name
                synonym.value = known.value
                synonym.source = known.source.rawValue
            }
        }
        return result
    }
}

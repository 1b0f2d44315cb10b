package import ApusPrimitives
internal import ApusWireProtocol

/// Whose settings are meant.
package enum SettingOwner: Hashable, Sendable, CustomStringConvertible {
    case topic(String)
    case broker(BrokerID)
    /// What holds for all brokers that have no value of their own.
    case allBrokers
    case group(String)
    /// A broker's log levels (KIP-412).
    case loggers(BrokerID)
    /// A subscription to client metrics (KIP-714).
    case clientMetrics(String)

    package var description: String {
        switch self {
        case .topic(let name): "topic \"\(name)\""
        case .broker(let id): "broker \(id)"
        case .allBrokers: "all brokers"
        case .group(let id): "group \"\(id)\""
        case .loggers(let id): "the loggers of broker \(id)"
        case .clientMetrics(let name): "subscription \"\(name)\""
        }
    }

    fileprivate var resource: (type: Int8, name: String) {
        switch self {
        case .topic(let name): (2, name)
        case .broker(let id): (4, "\(id)")
        case .allBrokers: (4, "")
        case .group(let id): (32, id)
        case .loggers(let id): (8, "\(id)")
        case .clientMetrics(let name): (16, name)
        }
    }
}

/// A setting with its value.
package struct Setting: Sendable {
    /// Where a value comes from.
    package enum Source: Sendable {
        /// The topic, broker or group itself.
        case own
        case allBrokers
        /// The broker's file or command line. For a topic or group, also the broker's own setting.
        case file
        case defaultValue
    }

    package let name: String
    /// nil for a secret.
    package let value: String?
    package let source: Source
    package let isSecret: Bool
    /// The values that could apply, the strongest first, each with Kafka's number for its source.
    /// Only the settings of a single owner have them.
    package let synonyms: [(name: String, value: String?, source: Int8)]
}

/// A change of one setting; the others stay (KIP-339).
package enum SettingChange: Sendable {
    case set(name: String, value: String)
    /// Back to what holds for all.
    case reset(name: String)
}

extension Admin {
    /// All settings of topics, in the order of their names.
    package func settings(of topics: [String]) async throws -> [String: Outcome<[Setting]>] {
        let request = Self.question(topics.map { .topic($0) })
        return try await ask(request) { response in
            Dictionary(
                response.results.map { result in
                    let topic = result.resourceName
                    let error = ClientError(
                        topic: topic, result.errorCode, reason: result.errorMessage)
                    let settings = result.settings(of: .topic(topic))
                    return (topic, error.map { .failure($0) } ?? .success(settings))
                }, uniquingKeysWith: { first, _ in first })
        }
    }

    /// All settings of one owner, in the order of their names. A broker tells its own only.
    ///
    /// - Parameter names: only these, also those that are left out while they are unset.
    package func settings(
        of owner: SettingOwner, named names: [String]? = nil
    ) async throws -> [Setting] {
        var request = Self.question([owner])
        request.resources[0].configurationKeys = names
        request.includeSynonyms = true
        @Sendable func read(_ response: DescribeConfigsResponse) throws -> [Setting] {
            let result = response.results.first
            try Self.check(owner, result.map { ($0.errorCode, $0.errorMessage) })
            return result?.settings(of: owner) ?? []
        }
        switch owner {
        case .broker(let id), .loggers(let id): return try await ask(request, at: id, read)
        default: return try await ask(request, read)
        }
    }

    /// The names of the subscriptions to client metrics (KIP-714). None if the cluster is too old for them.
    package func clientMetricsSubscriptions() async throws -> [String] {
        try await resources(ofType: 16, "client metrics")
    }

    /// The ids of the groups that have settings, also of those that do not exist. Empty before Kafka 4.1.
    package func groupsWithSettings() async throws -> [String] {
        try await resources(ofType: SettingOwner.group("").resource.type, "groups with settings")
    }

    /// The names of all topics, also of those that this user may not describe. Empty before Kafka 4.1.
    func allTopicNames() async throws -> [String] {
        try await resources(ofType: SettingOwner.topic("").resource.type, "the names of topics")
    }

    /// Needs DescribeConfigs on the cluster, and no right on the resources.
    private func resources(ofType type: Int8, _ subject: String) async throws -> [String] {
        var request = ListConfigResourcesRequest()
        // Version 0 has no types, and lists only the subscriptions to client metrics.
        request.resourceTypes = [type]
        do {
            return try await ask(request) { response in
                if let error = ClientError(response.errorCode, subject, reason: nil) { throw error }
                return response.configResources.filter { $0.resourceType == type }
                    .map(\.resourceName).sorted()
            }
        } catch ClientError.unsupported {
            return []
        }
    }

    private static func question(_ owners: [SettingOwner]) -> DescribeConfigsRequest {
        var request = DescribeConfigsRequest()
        request.resources = owners.map { owner in
            var resource = DescribeConfigsRequest.DescribeConfigsResource()
            (resource.resourceType, resource.resourceName) = owner.resource
            resource.configurationKeys = nil
            return resource
        }
        return request
    }

    /// Changes settings of one owner, all or none. A broker checks its own settings, so Kafka takes
    /// those at that broker only. Apus also takes them at its controller, while the broker is down.
    package func alter(_ owner: SettingOwner, _ changes: [SettingChange]) async throws {
        let request = Self.request([(owner, changes)])
        @Sendable func check(_ response: IncrementalAlterConfigsResponse) throws {
            try Self.check(owner, response.responses.first.map { ($0.errorCode, $0.errorMessage) })
        }
        if case .loggers(let id) = owner { return try await ask(request, at: id, check) }
        if case .broker(let id) = owner {
            do {
                return try await ask(request, at: id, check)
            } catch let error as ClientError where error.isRefusal(.brokerNotAvailable) {}
        }
        try await change({ _ in request }, check)
    }

    /// Changes the settings of topics with one request, and returns the names of those that it has changed. `alter` says why
    /// another is refused.
    package func alterTogether(_ topics: [(name: String, changes: [SettingChange])]) async throws
        -> Set<ExactString>
    {
        let request = Self.request(topics.map { (.topic($0.name), $0.changes) })
        return try await change { _ in
            request
        } _: { response in
            Set(response.responses.filter { $0.errorCode == 0 }.map(\.resourceName.exact))
        }
    }

    private static func request(_ changes: [(SettingOwner, [SettingChange])])
        -> IncrementalAlterConfigsRequest
    {
        var request = IncrementalAlterConfigsRequest()
        request.resources = changes.map { owner, changes in
            var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
            (resource.resourceType, resource.resourceName) = owner.resource
            resource.configs = changes.map(\.wire)
            return resource
        }
        return request
    }

    private static func check(
        _ owner: SettingOwner, _ answer: (code: Int16, reason: String?)?
    ) throws {
        if case .topic(let name) = owner { return try check(name, answer) }
        guard let answer else {
            throw ClientError.refused(
                .unknownServerError, "\(owner)", reason: "missing from the response")
        }
        if let error = ClientError(answer.code, "\(owner)", reason: answer.reason) { throw error }
    }
}

extension DescribeConfigsResponse.DescribeConfigsResult {
    fileprivate func settings(of owner: SettingOwner) -> [Setting] {
        configs.map { Setting($0, of: owner) }.sorted { $0.name < $1.name }
    }
}

extension Setting {
    fileprivate init(
        _ config: DescribeConfigsResponse.DescribeConfigsResourceResult, of owner: SettingOwner
    ) {
        name = config.name
        value = config.isSensitive ? nil : config.value
        isSecret = config.isSensitive
        synonyms = config.synonyms.map { ($0.name, config.isSensitive ? nil : $0.value, $0.source) }
        // ConfigSource of Kafka's protocol. The own values of a topic, a broker, a logger, a subscription
        // and a group are 1, 2, 6, 7 and 8.
        source =
            switch config.configSource {
            case 1, 6, 7, 8: .own
            case 2: if case .broker = owner { .own } else { .file }
            case 3: owner == .allBrokers ? .own : .allBrokers
            case 5: .defaultValue
            default: .file
            }
    }
}

extension SettingChange {
    fileprivate var wire: IncrementalAlterConfigsRequest.AlterableConfig {
        var config = IncrementalAlterConfigsRequest.AlterableConfig()
        switch self {
        case .set(let name, let value):
            config.name = name
            config.configOperation = 0
            config.value = value
        case .reset(let name):
            config.name = name
            config.configOperation = 1
            config.value = nil
        }
        return config
    }
}

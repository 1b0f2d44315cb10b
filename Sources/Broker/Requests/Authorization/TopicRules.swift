internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension MetadataRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<MetadataResponse> {
        var named = topics ?? []
        var refused = takeUncreatable(from: &named, access)
        refused += access.takeRefused(from: &named, .describe) {
            access.topic($0.name, $0.topicId)
        }
        if topics != nil { topics = named }
        let answers: [MetadataResponse.MetadataResponseTopic] = refused.messages { answer, topic in
            (answer.name, answer.topicId) = (topic.name, topic.topicId)
            answer.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
        }
        let isNothingLeft = named.isEmpty && !answers.isEmpty
        let (ofTopics, ofCluster) = (
            includeTopicAuthorizedOperations, includeClusterAuthorizedOperations
        )
        return .partly { response in
            // In version 0 an empty list asks for all.
            if isNothingLeft { response.topics = [] }
            response.topics.removeAll { topic in
                topic.name.map { !access.allows(.describe, .topic($0)) } ?? false
            }
            for index in response.topics.indices where ofTopics {
                guard let name = response.topics[index].name else { continue }
                response.topics[index].topicAuthorizedOperations = access.allowed(
                    among: AuthorizedOperations.topic, .topic(name))
            }
            if ofCluster { response.clusterAuthorizedOperations = access.clusterOperations }
            response.topics += answers
        }
    }

    /// Takes out the missing topics that the request would create without the right to.
    private mutating func takeUncreatable(
        from named: inout [MetadataRequestTopic], _ access: Access
    ) -> [MetadataRequestTopic] {
        guard allowAutoTopicCreation, !access.allows(.create, .cluster) else { return [] }
        func missing(_ topic: MetadataRequestTopic) -> AccessResource? {
            guard let name = topic.name, topic.topicId == .zero,
                access.image.topic(named: name) == nil, access.allows(.describe, .topic(name))
            else { return nil }
            return .topic(name)
        }
        let refused = access.takeRefused(from: &named, .create, missing)
        allowAutoTopicCreation = named.contains { missing($0) != nil }
        return refused
    }
}

extension DescribeTopicPartitionsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<DescribeTopicPartitionsResponse> {
        if topics.isEmpty {
            // Pages are made of what may be seen: what begins the next one is told, too.
            let names = access.image.topicIDs.names.filter { access.allows(.describe, .topic($0)) }
            topics = names.messages { $0.name = $1 }
        }
        let refused = access.takeRefused(from: &topics, .describe) { .topic($0.name) }
        let answers = refused.map { topic in
            var answer = DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic()
            answer.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
            answer.name = topic.name
            return answer
        }
        // Without names it would ask for all.
        if topics.isEmpty {
            return .refused(.with { $0.topics = answers })
        }
        return .partly { response in
            for index in response.topics.indices {
                guard let name = response.topics[index].name else { continue }
                response.topics[index].topicAuthorizedOperations = access.allowed(
                    among: AuthorizedOperations.topic, .topic(name))
            }
            response.topics += answers
        }
    }
}

extension CreateTopicsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<CreateTopicsResponse> {
        var rest = self
        rest.topics =
            access.allows(.create, .cluster)
            ? [] : access.takeRefused(from: &topics, .create) { .topic($0.name) }
        let answers = rest.refused(.topicNotAllowed).topics
        return .partly { response in
            // What a topic has got is for those who may see its settings.
            for index in response.topics.indices {
                let topic = response.topics[index]
                if topic.errorCode != 0 || access.allows(.describeConfigs, .topic(topic.name)) {
                    continue
                }
                response.topics[index].configs = nil
                response.topics[index].topicConfigErrorCode =
                    ErrorCode.topicAuthorizationFailed.rawValue
                (response.topics[index].numPartitions, response.topics[index].replicationFactor) = (
                    -1, -1
                )
            }
            response.topics += answers
        }
    }
}

extension DeleteTopicsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<DeleteTopicsResponse> {
        if access.allows(.delete, .cluster) { return .allowed }
        var refusals: [DeleteTopicsResponse.DeletableTopicResult] = []
        func isRefused(_ name: String?, _ id: UUID128) -> Bool {
            guard let refusal = Self.refusal(name, id, access) else { return false }
            refusals.append(refusal)
            return true
        }
        topics.removeAll { isRefused($0.name, $0.topicId) }
        topicNames.removeAll { isRefused($0, .zero) }
        return refusals.isEmpty ? .allowed : .partly { [refusals] in $0.responses += refusals }
    }

    /// A topic's id needs Delete. Its name needs Describe too, because the response tells whether it
    /// exists. The controller refuses an unknown id, and an entry with both a name and an id.
    private static func refusal(_ name: String?, _ id: UUID128, _ access: Access)
        -> DeleteTopicsResponse.DeletableTopicResult?
    {
        var result = DeleteTopicsResponse.DeletableTopicResult()
        (result.name, result.topicId) = (name, id)
        var refusal = Refusal.topicNotAllowed
        if let name {
            guard id == .zero else { return nil }
            if access.allows(.describe, .topic(name)) {
                if access.allows(.delete, .topic(name)) { return nil }
                if access.image.topic(named: name) == nil {
                    refusal = Refusal(.unknownTopicOrPartition, "There is no topic '\(name)'.")
                }
            }
        } else {
            guard let topic = access.image.topic(id) else { return nil }
            if access.allows(.describe, .topic(topic.name)) { result.name = topic.name }
            if access.allows(.delete, .topic(topic.name)) { return nil }
        }
        (result.errorCode, result.errorMessage) = (refusal.code.rawValue, refusal.message)
        return result
    }
}

extension CreatePartitionsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<CreatePartitionsResponse> {
        var rest = self
        rest.topics = access.takeRefused(from: &topics, .alter) { .topic($0.name) }
        if rest.topics.isEmpty { return .allowed }
        let answers = rest.refused(.topicNotAllowed).results
        return .partly { $0.results += answers }
    }
}

extension Refusal {
    static let topicNotAllowed = Refusal(
        .topicAuthorizationFailed, "Topic authorization failed.")
}

// MARK: Settings

/// What settings belong to.
private func resource(_ type: Int8, _ name: String) -> AccessResource {
    switch ConfigResourceType(rawValue: type) {
    case .topic: .topic(name)
    case .group: .group(name)
    default: .cluster
    }
}

private func denial<Result: ResourceResult>(_ type: Int8, _ name: String) -> Result {
    let refusal: Refusal =
        switch ConfigResourceType(rawValue: type) {
        case .topic: .topicNotAllowed
        case .group: Refusal(.groupAuthorizationFailed, "Group authorization failed.")
        default: Refusal(.clusterAuthorizationFailed, "Cluster authorization failed.")
        }
    return Result(type, name, refusal)
}

extension DescribeConfigsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<DescribeConfigsResponse> {
        access.restrict(
            &resources, to: .describeConfigs, on: { resource($0.resourceType, $0.resourceName) },
            results: \.results, deny: { $0 = denial($1.resourceType, $1.resourceName) })
    }
}

extension Access {
    /// Takes the changes that are denied out of a request, and returns their results. Brokers write dead
    /// letters on behalf of whoever names their topic, so that needs Write on it.
    fileprivate func takeDenied<Change, Result: ResourceResult>(
        from changes: inout [Change], owner: (Change) -> (type: Int8, name: String),
        settings: (Change) -> [(name: String, value: String?)]
    ) -> [Result] {
        let forbidden = takeRefused(from: &changes, .alterConfigs) {
            resource(owner($0).type, owner($0).name)
        }
        let unwritable = takeRefused(from: &changes, .write) { change in
            guard ConfigResourceType(rawValue: owner(change).type) == .group else { return nil }
            return settings(change).compactMap {
                ShareGroupSettings.deadLetterTopic(setBy: $0.name, $0.value)
            }
            .first { !allows(.write, .topic($0)) }.map { AccessResource.topic($0) }
        }
        let refusal = Refusal(
            .topicAuthorizationFailed, "Naming a dead-letter topic needs Write on that topic.")
        let first: [Result] = forbidden.map { denial(owner($0).type, owner($0).name) }
        return first + unwritable.map { Result(owner($0).type, owner($0).name, refusal) }
    }
}

extension AlterConfigsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<AlterConfigsResponse> {
        let denied: [AlterConfigsResponse.AlterConfigsResourceResponse] = access.takeDenied(
            from: &resources, owner: { ($0.resourceType, $0.resourceName) },
            settings: { $0.configs.map { ($0.name, $0.value) } })
        return denied.isEmpty ? .allowed : .partly { $0.responses += denied }
    }
}

extension IncrementalAlterConfigsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<IncrementalAlterConfigsResponse> {
        let deletion: Int8 = 1
        let denied: [IncrementalAlterConfigsResponse.AlterConfigsResourceResponse] =
            access.takeDenied(
                from: &resources, owner: { ($0.resourceType, $0.resourceName) },
                settings: {
                    $0.configs.filter { $0.configOperation != deletion }.map { ($0.name, $0.value) }
                })
        return denied.isEmpty ? .allowed : .partly { $0.responses += denied }
    }
}

internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// The topics of a standby. A copy has the id of the source's topic, so that clients and jobs take them for the same.
extension ControllerMachine {
    /// A topic that is refused holds up no other. One that has changed since the broker saw it is left out.
    func recordsFollowing(
        _ topics: [AlterStandbyRequest.Topic], _ standby: StandbyImage, _ context: DecisionContext,
        problems: inout [String]
    ) -> [MetadataRecord] {
        var records: [MetadataRecord] = []
        var missing: [AlterStandbyRequest.Topic] = []
        for asked in topics where image.topicIDs[asked.name] ?? .zero == asked.topicId {
            let isFrozen = standby.topics[asked.topicId]?.sourceID == .zero
            switch (StandbyTopicChange(rawValue: asked.change), image.topic(asked.topicId)) {
            case (.follow?, nil): missing.append(asked)
            case (.follow?, let topic?):
                do throws(Refusal) {
                    records += try recordsFollowing(asked, as: topic, standby, context)
                } catch {
                    if standby.topics[topic.id] == nil {
                        records.append(.standbyTopic(.init(topic.id, source: topic.id, marks: [])))
                    }
                    problems.append(
                        "topic \(asked.name) cannot follow the source: \(error.message)")
                }
            case (.freeze?, let topic?) where standby.topics[topic.id] == nil:
                records.append(.standbyTopic(.init(topic.id, source: .zero, marks: [])))
            case (.vacate?, let topic?) where isFrozen:
                records.append(.removeTopic(.with { $0.topicId = topic.id }))
            case (.release?, let topic?) where isFrozen:
                records.append(
                    .standbyTopic(.with { ($0.topicId, $0.isReleased) = (topic.id, true) }))
            default: break
            }
        }
        return records + recordsCreating(missing, standby, context, problems: &problems)
    }

    /// Copies are not tiered, because their ends may be cut.
    private func recordsCreating(
        _ topics: [AlterStandbyRequest.Topic], _ standby: StandbyImage, _ context: DecisionContext,
        problems: inout [String]
    ) -> [MetadataRecord] {
        var request = CreateTopicsRequest()
        request.topics = topics.messages { topic, asked in
            (topic.name, topic.numPartitions) = (asked.name, asked.partitionCount)
            topic.replicationFactor = -1
            topic.configs = asked.settings.filter { $0.value != nil }.messages {
                ($0.name, $0.value) = ($1.name, $1.value)
            }
        }
        let decision = createTopics(request, context)
        var copies: [TopicID: (id: TopicID, asked: AlterStandbyRequest.Topic)] = [:]
        var marks: [MetadataRecord] = []
        for (result, asked) in zip(decision.response.topics, topics) {
            guard result.errorCode == 0 else {
                problems.append(
                    "topic \(asked.name) cannot be created: \(result.errorMessage ?? "")")
                continue
            }
            let source = asked.sourceTopicId
            let isUsed = standby.deletedTopics[source] != nil || image.topic(source) != nil
            let id = isUsed ? result.topicId : source
            copies[result.topicId] = (id, asked)
            let all = (0..<result.numPartitions).map { (PartitionIndex($0), StandbyMark()) }
            marks.append(.standbyTopic(.init(id, source: source, marks: all)))
        }
        return decision.records.compactMap { record in
            switch record {
            case .topic(var topic):
                topic.topicId = copies[topic.topicId]?.id ?? topic.topicId
                return .topic(topic)
            case .partition(let partition):
                return copies[partition.topicId].map { copy(partition, in: $0.id, $0.asked) }
            case .config(let setting) where setting.name != Self.tieringSetting: return record
            default: return nil
            }
        } + marks
    }

    private func copy(_ new: PartitionRecord, in topic: TopicID, _ asked: AlterStandbyRequest.Topic)
        -> MetadataRecord
    {
        var record = new
        (record.topicId, record.leaderEpoch) = (topic, Self.leaderEpoch(above: asked.sourceEpoch))
        // Its offsets are the source's, so the first ceiling does not hold.
        record.recoveryDetails = RecoveryDetails()
        return .partition(record)
    }

    private func recordsFollowing(
        _ asked: AlterStandbyRequest.Topic, as topic: TopicImage, _ standby: StandbyImage,
        _ context: DecisionContext
    ) throws(Refusal) -> [MetadataRecord] {
        let known = standby.topics[topic.id]
        guard known?.sourceID ?? topic.id == asked.sourceTopicId else { return [] }
        guard topic.archive == nil else {
            throw Refusal(
                .invalidRequest,
                "it is tiered here. Turn that off, or delete the topic to have it copied again")
        }
        var records = try settingRecords(asked, context)
        let count = Int(asked.partitionCount)
        var marks: [(PartitionIndex, StandbyMark)] = []
        for partition in topic.partitions.prefix(count).dropFirst(known?.marks.count ?? 0) {
            records.append(renewing(partition, of: topic.id, above: asked.sourceEpoch))
            marks.append((partition.index, StandbyMark(.joining)))
        }
        if count > topic.partitions.count {
            var more = CreatePartitionsRequest.CreatePartitionsTopic()
            (more.name, more.count, more.assignments) = (topic.name, asked.partitionCount, nil)
            for case .partition(let new) in try partitionRecords(
                for: more, room: Self.recordLimit, context)
            {
                records.append(copy(new, in: topic.id, asked))
                marks.append((PartitionIndex(new.partitionId), StandbyMark()))
            }
        }
        if marks.isEmpty { return records }
        return records + [.standbyTopic(.init(topic.id, source: asked.sourceTopicId, marks: marks))]
    }

    private func settingRecords(_ asked: AlterStandbyRequest.Topic, _ context: DecisionContext)
        throws(Refusal) -> [MetadataRecord]
    {
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        resource.resourceType = ConfigResourceType.topic.rawValue
        resource.resourceName = asked.name
        resource.configs = asked.settings.messages { config, setting in
            (config.name, config.value) = (setting.name, setting.value)
            config.configOperation = setting.value == nil ? 1 : 0
        }
        let decision = incrementalAlterConfigs(.with { $0.resources = [resource] }, context)
        if let result = decision.response.responses.first, result.errorCode != 0 {
            throw Refusal(.invalidConfig, result.errorMessage ?? "")
        }
        return decision.records
    }
}

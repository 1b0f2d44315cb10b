internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ControllerMachine {
    /// As many partitions as `recordLimit` says, and as many topics and settings.
    private static let topicRecordLimit = 2 * recordLimit

    /// Creates topics, each for itself: one that is refused does not hold up the others.
    ///
    /// Topics made on first use come through here too. With `validateOnly` the answer is the same
    /// but for the topic ids, and there are no records.
    ///
    /// - Parameter forwarding: a topic that an earlier attempt created is reported as created.
    package func createTopics(
        _ request: CreateTopicsRequest, _ context: DecisionContext, forwarding: Forwarding? = nil
    ) -> Decision<CreateTopicsResponse> {
        var request = request
        request.topics = request.topics.map(withInternalDefaults)
        var response = CreateTopicsResponse()
        var records: [MetadataRecord] = []
        let duplicates = repeated(in: request.topics.lazy.map(\.name.exact))
        let tooMany = tooManyPartitions(in: request)
        var answered: Set<ExactString> = []
        var planned = PlannedNames(byLowercase: namesByLowercase)
        for topic in request.topics where answered.insert(topic.name).inserted {
            do throws(Refusal) {
                if duplicates.contains(topic.name) {
                    throw Refusal(
                        .invalidRequest, "The topic name occurs more than once in the request.")
                }
                if let tooMany { throw tooMany }
                if let existing = image.topic(named: topic.name),
                    forwarding?.hasCreated(existing.id) == true
                {
                    response.topics.append(
                        plan(of: existing).result(for: topic.name, hidingID: false))
                    continue
                }
                try checkNewName(topic.name, planned)
                let plan = try self.plan(topic, context, forwarding)
                guard records.count + plan.records.count <= Self.topicRecordLimit else {
                    throw Refusal(
                        .policyViolation,
                        "One request can generate at most \(Self.topicRecordLimit) "
                            + "metadata records; create the topics in several requests.")
                }
                records += plan.records
                planned.add(topic.name)
                response.topics.append(
                    plan.result(for: topic.name, hidingID: request.validateOnly))
            } catch {
                response.topics += error.each(of: [topic]) { $0.name = $1.name }
            }
        }
        return Decision(
            response, records: request.validateOnly ? [] : enablingArchives(for: records, context))
    }

    /// What a request leaves open of a coordinators' topic is as if a broker had created it. With the
    /// defaults of ordinary topics, retention would delete the coordinators' state.
    private func withInternalDefaults(
        _ topic: CreateTopicsRequest.CreatableTopic
    ) -> CreateTopicsRequest.CreatableTopic {
        guard let design = settings.internalTopics.first(where: { $0.name == topic.name }) else {
            return topic
        }
        let defaults = design.creation(brokers: image.brokers.keys.count { image.isActive($0) })
        // Otherwise whoever creates the audit topic first could choose how little it keeps.
        if TopicName.isAudit(topic.name) { return defaults }
        var topic = topic
        if topic.assignments.isEmpty {
            if topic.numPartitions == -1 { topic.numPartitions = defaults.numPartitions }
            if topic.replicationFactor == -1 {
                topic.replicationFactor = defaults.replicationFactor
            }
        }
        let given = topic.configs.map(\.name).exactSet
        topic.configs += defaults.configs.filter { !given.contains($0.name) }
        return topic
    }

    /// Topics of the same request that will exist if it is committed.
    private struct PlannedNames {
        var byConfusionKey: [ExactString: String] = [:]
        /// Also has the topics that exist. nil unless the volume ignores case.
        var byLowercase: [ExactString: String]?

        mutating func add(_ name: String) {
            if let key = TopicName.confusionKey(of: name) { byConfusionKey[key] = name }
            byLowercase?[name.lowercased().exact] = name
        }
    }

    /// The topics that exist, and those that the cluster creates for itself. nil unless the volume ignores case.
    private var namesByLowercase: [ExactString: String]? {
        guard settings.volumeIgnoresCase else { return nil }
        let own = settings.internalTopics.map(\.name) + [TopicName.clusterMetadata]
        let all = own + image.topicsByName.map(\.name)
        return Dictionary(all.map { ($0.lowercased().exact, $0) }) { first, _ in first }
    }

    private func checkNewName(_ name: String, _ planned: PlannedNames) throws(Refusal) {
        if let problem = TopicName.problem(with: name) {
            throw Refusal(.invalidTopicException, problem)
        }
        if name == TopicName.clusterMetadata {
            throw Refusal(
                .invalidRequest, "'\(name)' is reserved for the metadata log.")
        }
        if image.topicIDs[name] != nil {
            throw Refusal(.topicAlreadyExists, "Topic '\(name)' already exists.")
        }
        // Such a topic would keep the audit topic from being created.
        if !TopicName.isAudit(name),
            TopicName.confusionKey(of: name)?.exact == TopicName.audit.exact
        {
            throw Refusal(
                .invalidTopicException, "Topic '\(name)' collides with '\(TopicName.audit)'.")
        }
        let confusable =
            image.topicConfusable(with: name)
            ?? TopicName.confusionKey(of: name).flatMap { planned.byConfusionKey[$0] }
        if let confusable {
            throw Refusal(
                .invalidTopicException,
                "Topic '\(name)' collides with topic '\(confusable)': '.' and '_' are the same in "
                    + "the names of metrics.")
        }
        if let other = planned.byLowercase?[name.lowercased().exact], other.exact != name.exact {
            throw Refusal(
                .invalidTopicException,
                "Topic '\(name)' collides with topic '\(other)': the log directories are on a volume "
                    + "that ignores case.")
        }
    }

    /// Bounds the work before any of it is done.
    private func tooManyPartitions(in request: CreateTopicsRequest) -> Refusal? {
        var total = 0
        for topic in request.topics {
            if !topic.assignments.isEmpty {
                total += topic.assignments.count
            } else if topic.numPartitions > 0 {
                total += Int(topic.numPartitions)
            } else {
                total += Int(settings.defaultPartitionCount)
            }
        }
        if total <= Self.recordLimit { return nil }
        return Refusal(
            .policyViolation,
            "The request asks for \(total) partitions; the limit for one request is "
                + "\(Self.recordLimit).")
    }

    /// A topic that can be created as asked.
    private struct TopicPlan {
        let id: TopicID
        let assignments: [[BrokerID]]
        let effectiveSettings: [EffectiveSetting]
        let records: [MetadataRecord]

        func result(
            for name: String, hidingID: Bool
        ) -> CreateTopicsResponse.CreatableTopicResult {
            var result = CreateTopicsResponse.CreatableTopicResult()
            result.name = name
            result.errorMessage = nil
            // Nothing bears the id of a topic that was only validated.
            result.topicId = hidingID ? .zero : id
            result.numPartitions = Int32(assignments.count)
            result.replicationFactor = Int16(clamping: assignments.first?.count ?? 0)
            result.configs = effectiveSettings.messages { config, setting in
                config.name = setting.name
                config.value = setting.isSensitive ? nil : setting.value
                config.readOnly = setting.isReadOnly
                config.configSource = setting.source.rawValue
                config.isSensitive = setting.isSensitive
            }
            return result
        }
    }

    /// The plan of a topic that exists, so it has no records.
    private func plan(of topic: TopicImage) -> TopicPlan {
        let overrides = image.configuration(of: ConfigResource(.topic, topic.name))
        return TopicPlan(
            id: topic.id, assignments: topic.partitions.map(\.replicas),
            effectiveSettings: effectiveSettings(
                overrides, hasImpliedMinimum: topic.hasImpliedMinimum),
            records: [])
    }

    private func effectiveSettings(_ overrides: ResourceConfiguration, hasImpliedMinimum: Bool)
        -> [EffectiveSetting]
    {
        schema.effectiveTopicSettings(overrides: overrides, in: image).map { setting in
            guard hasImpliedMinimum, setting.name == MetadataImage.minimumSetting else {
                return setting
            }
            return EffectiveSetting(
                name: setting.name, value: "\(ReplicationDefaults.minimumInSync)", source: .builtIn)
        }
    }

    private func plan(
        _ topic: CreateTopicsRequest.CreatableTopic, _ context: DecisionContext,
        _ forwarding: Forwarding?
    ) throws(Refusal) -> TopicPlan {
        let overrides = try withTieringDefault(checkedSettings(of: topic), of: topic.name, context)
        let assignments =
            topic.assignments.isEmpty
            ? try placement(of: topic, context) : try checkedAssignments(of: topic)
        let random = TopicID.random(context.random)
        let id = forwarding?.topicID(from: random) ?? random
        var record = TopicRecord()
        record.name = topic.name
        record.topicId = id
        var records: [MetadataRecord] = [.topic(record)]
        // Settings stand before partitions, so that a broker that opens a partition knows them.
        records += overrides.settings.map {
            settingRecord($0.name, $0.value, of: ConfigResource(.topic, topic.name))
        }
        if let tiering = try tieringRecord(of: topic.name, id, with: overrides, context) {
            records.append(tiering)
        }
        let hasMinimum = impliesMinimum(forNew: assignments, with: overrides)
        if hasMinimum { records.append(ReplicationDefaults.minimumRecord(of: topic.name)) }
        let mayGrow =
            topic.assignments.isEmpty && topic.replicationFactor == -1
            && settings.defaultReplicationFactor == nil
        records += try partitionRecords(of: id, from: 0, on: assignments, mayGrow: mayGrow)
        return TopicPlan(
            id: id, assignments: assignments,
            effectiveSettings: effectiveSettings(overrides, hasImpliedMinimum: hasMinimum),
            records: records)
    }

    private func checkedSettings(
        of topic: CreateTopicsRequest.CreatableTopic
    ) throws(Refusal) -> ResourceConfiguration {
        let resource = ConfigResource(.topic, topic.name)
        var overrides = ResourceConfiguration()
        for config in topic.configs {
            guard let value = config.value else {
                throw Refusal(
                    .invalidConfig,
                    "'\(config.name)' has no value; a new topic's settings need one.")
            }
            guard overrides[config.name] == nil else {
                throw Refusal(.invalidRequest, "'\(config.name)' is set more than once.")
            }
            try checkSetting(config.name, value, on: resource)
            overrides[config.name] = value
        }
        if let problem = schema.problem(with: overrides, on: resource, in: image) {
            throw Refusal(.invalidConfig, problem)
        }
        return overrides
    }

    private func placement(
        of topic: CreateTopicsRequest.CreatableTopic, _ context: DecisionContext
    ) throws(Refusal) -> [[BrokerID]] {
        guard topic.replicationFactor == -1 || topic.replicationFactor > 0 else {
            throw Refusal(
                .invalidReplicationFactor,
                "Replication factor \(topic.replicationFactor): 1 or more expected, or -1 for "
                    + "the cluster's default.")
        }
        guard topic.numPartitions == -1 || topic.numPartitions > 0 else {
            throw Refusal(
                .invalidPartitions,
                "\(topic.numPartitions) partitions: 1 or more expected, or -1 for the cluster's "
                    + "default.")
        }
        let count = topic.numPartitions == -1 ? settings.defaultPartitionCount : topic.numPartitions
        let factor =
            topic.replicationFactor == -1
            ? settings.defaultReplicationFactor : topic.replicationFactor
        return try place(
            partitions: Int(count),
            replicationFactor: factor.map { Int($0) } ?? image.defaultReplicaCount, context)
    }

    private func checkedAssignments(
        of topic: CreateTopicsRequest.CreatableTopic
    ) throws(Refusal) -> [[BrokerID]] {
        guard topic.numPartitions == -1, topic.replicationFactor == -1 else {
            throw Refusal(
                .invalidRequest,
                "With a manual replica assignment, the number of partitions and the "
                    + "replication factor must both be -1.")
        }
        let ordered = topic.assignments.sorted { $0.partitionIndex < $1.partitionIndex }
        let factor = topic.assignments[0].brokerIds.count
        var assignments: [[BrokerID]] = []
        for (expected, assignment) in ordered.enumerated() {
            let index = assignment.partitionIndex
            guard Int(index) >= expected else {
                throw Refusal(
                    .invalidReplicaAssignment,
                    index < 0
                        ? "Partition \(index) is assigned; partitions are numbered from 0."
                        : "Partition \(index) is assigned twice.")
            }
            guard Int(index) == expected else {
                throw Refusal(
                    .invalidReplicaAssignment,
                    "Partition \(expected) is not assigned, but partition \(index) is; partitions "
                        + "are numbered from 0 without gaps.")
            }
            let replicas = assignment.brokerIds.map { BrokerID($0) }
            try checkAssignment(replicas, of: index, replicationFactor: factor)
            assignments.append(replicas)
        }
        return assignments
    }
}

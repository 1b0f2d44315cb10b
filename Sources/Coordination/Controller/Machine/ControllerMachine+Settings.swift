internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

/// Settings of topics, brokers and other resources.
extension ControllerMachine {
    /// Changes single settings and leaves the others (KIP-339).
    package func incrementalAlterConfigs(
        _ request: IncrementalAlterConfigsRequest, _ context: DecisionContext
    ) -> Decision<IncrementalAlterConfigsResponse> {
        let keys = request.resources.map {
            ResourceKey(type: $0.resourceType, name: $0.resourceName.exact)
        }
        let (outcomes, records) = alter(keys, context) { resource, position throws(Refusal) in
            try settingChanges(request.resources[position].configs, of: resource)
        }
        var response = IncrementalAlterConfigsResponse()
        response.responses = outcomes.map { .init($0.type, $0.name.text, $1) }
        return Decision(response, records: request.validateOnly ? [] : records)
    }

    /// Replaces all settings of each resource by those given, the old way.
    package func alterConfigs(
        _ request: AlterConfigsRequest, _ context: DecisionContext
    ) -> Decision<AlterConfigsResponse> {
        let keys = request.resources.map {
            ResourceKey(type: $0.resourceType, name: $0.resourceName.exact)
        }
        let (outcomes, records) = alter(keys, context) { resource, position throws(Refusal) in
            try replacements(request.resources[position].configs, of: resource)
        }
        var response = AlterConfigsResponse()
        response.responses = outcomes.map { .init($0.type, $0.name.text, $1) }
        return Decision(response, records: request.validateOnly ? [] : records)
    }

    /// A resource as a client names it, which may be of no type that exists.
    private struct ResourceKey: Hashable {
        let type: Int8
        let name: ExactString
    }

    private struct Change {
        let name: String
        /// Nil removes the setting.
        let value: String?
    }

    /// What both requests have in common: one outcome a resource, in the request's order.
    private func alter(
        _ keys: [ResourceKey], _ context: DecisionContext,
        changes: (ConfigResource, _ position: Int) throws(Refusal) -> [Change]
    ) -> (outcomes: [(ResourceKey, Refusal?)], records: [MetadataRecord]) {
        let duplicates = repeated(in: keys)
        var answered: Set<ResourceKey> = []
        var outcomes: [(ResourceKey, Refusal?)] = []
        var records: [MetadataRecord] = []
        for (position, key) in keys.enumerated() where answered.insert(key).inserted {
            do throws(Refusal) {
                if duplicates.contains(key) {
                    throw Refusal(
                        .invalidRequest, "The resource occurs more than once in the request.")
                }
                let resource = try existingResource(key)
                let wanted = try changes(resource, position)
                for change in wanted {
                    try checkAuditSetting(change.name, change.value, of: resource)
                }
                let added = try self.records(for: wanted, of: resource, context)
                guard records.count + added.count <= Self.recordLimit else {
                    throw Refusal(
                        .policyViolation,
                        "One request can change at most \(Self.recordLimit) settings.")
                }
                records += added
                outcomes.append((key, nil))
            } catch {
                outcomes.append((key, error))
            }
        }
        return (outcomes, enablingArchives(for: records, context))
    }

    private func existingResource(_ key: ResourceKey) throws(Refusal) -> ConfigResource {
        guard let type = ConfigResourceType(rawValue: key.type) else {
            throw Refusal(.invalidRequest, "Unknown resource type \(key.type).")
        }
        switch type {
        case .topic:
            if let problem = TopicName.problem(with: key.name.text) {
                throw Refusal(
                    key.name.text.isEmpty ? .invalidRequest : .invalidTopicException, problem)
            }
            guard image.topicIDs[key.name] != nil else {
                throw Refusal(.unknownTopicOrPartition, "There is no topic '\(key.name)'.")
            }
        case .broker where key.name.text.isEmpty: break
        case .broker:
            guard let id = Int32(key.name.text), id >= 0 else {
                throw Refusal(
                    .invalidRequest,
                    "'\(key.name)' is not a broker: a node id is expected, or nothing for the "
                        + "defaults of all brokers.")
            }
            guard image.broker(BrokerID(id)) != nil || image.controllers[BrokerID(id)] != nil else {
                throw Refusal(
                    .brokerIdNotRegistered, "No broker or controller \(id) is registered.")
            }
        case .brokerLogger:
            throw Refusal(
                .invalidRequest,
                "A log level is changed with IncrementalAlterConfigs, at the node itself.")
        case .clientMetrics, .group:
            guard 1...MetadataLogCodec.stringLimit ~= key.name.text.utf8.count else {
                throw Refusal(
                    .invalidRequest,
                    "A resource of this type has a name of 1 to \(MetadataLogCodec.stringLimit) "
                        + "bytes, not \(key.name.text.utf8.count).")
            }
        }
        return ConfigResource(type, key.name.text)
    }

    private func settingChanges(
        _ configs: [IncrementalAlterConfigsRequest.AlterableConfig], of resource: ConfigResource
    ) throws(Refusal) -> [Change] {
        let current = image.configuration(of: resource)
        try refuseRepeated(configs.map(\.name))
        var changes: [Change] = []
        for config in configs {
            guard let operation = SettingOperation(rawValue: config.configOperation) else {
                throw Refusal(
                    .invalidRequest,
                    "Operation \(config.configOperation) on '\(config.name)': 0 (set), 1 (delete), "
                        + "2 (append) or 3 (subtract) expected.")
            }
            if operation == .delete {
                changes.append(Change(name: config.name, value: nil))
                continue
            }
            guard let value = config.value else {
                throw Refusal(.invalidRequest, "'\(config.name)' has no value.")
            }
            // Before it is taken apart.
            try checkLength(of: value, config.name, resource.type)
            if operation == .set {
                changes.append(Change(name: config.name, value: value))
                continue
            }
            guard try shape(of: config.name, for: resource.type) == .list else {
                throw Refusal(
                    .invalidConfig,
                    "'\(config.name)' is not a list: nothing can be appended to or subtracted "
                        + "from it.")
            }
            let before =
                current[config.name]
                ?? schema.defaultValue(of: config.name, for: resource.type) ?? ""
            changes.append(
                Change(name: config.name, value: operation.apply(value, to: before)))
        }
        return changes
    }

    private func replacements(
        _ configs: [AlterConfigsRequest.AlterableConfig], of resource: ConfigResource
    ) throws(Refusal) -> [Change] {
        try refuseRepeated(configs.map(\.name))
        var changes: [Change] = []
        for config in configs {
            guard let value = config.value else {
                throw Refusal(.invalidRequest, "'\(config.name)' has no value.")
            }
            changes.append(Change(name: config.name, value: value))
        }
        // Topics are tiered by default, and a tool that does not know that must not turn it off.
        let isTiered = resource.type == .topic && image.topic(named: resource.name)?.archive != nil
        let kept = (configs.map(\.name) + (isTiered ? [Self.tieringSetting] : [])).exactSet
        for setting in image.configuration(of: resource).settings
        where !kept.contains(setting.name) {
            changes.append(Change(name: setting.name, value: nil))
        }
        return changes
    }

    private func refuseRepeated(_ names: [String]) throws(Refusal) {
        let repeated = repeated(in: names.map(\.exact)).sorted()
        guard let first = repeated.first else { return }
        throw Refusal(.invalidRequest, "'\(first)' occurs more than once for one resource.")
    }

    /// Checks the changes one by one and what comes out of them together.
    private func records(
        for changes: [Change], of resource: ConfigResource, _ context: DecisionContext
    ) throws(Refusal) -> [MetadataRecord] {
        let before = image.configuration(of: resource)
        var after = before
        var records: [MetadataRecord] = []
        for change in changes {
            if let value = change.value { try checkSetting(change.name, value, on: resource) }
            after[change.name] = change.value
            // A broker takes a record as the word to load what the value names anew (a key store,
            // say), so for brokers one is written even where the value stays.
            let isReload = resource.type == .broker && change.value != nil
            if change.value?.exact != before[change.name]?.exact || isReload {
                records.append(settingRecord(change.name, change.value, of: resource))
            }
        }
        if let problem = schema.problem(with: after, on: resource, in: image) {
            throw Refusal(invalidSettingOf: resource.type, problem)
        }
        if resource.type == .topic, let id = image.topicIDs[resource.name],
            let tiering = try tieringRecord(of: resource.name, id, with: after, context)
        {
            records.append(tiering)
        }
        return try records + eligibilityRecords(for: records, of: resource)
    }

    func checkSetting(
        _ name: String, _ value: String, on resource: ConfigResource
    ) throws(Refusal) {
        _ = try shape(of: name, for: resource.type)
        try checkLength(of: value, name, resource.type)
        if let problem = schema.problem(with: value, of: name, on: resource) {
            throw Refusal(invalidSettingOf: resource.type, problem)
        }
    }

    private func checkLength(
        of value: String, _ name: String, _ type: ConfigResourceType
    ) throws(Refusal) {
        guard value.utf8.count <= MetadataLogCodec.stringLimit else {
            throw Refusal(
                invalidSettingOf: type,
                "The value of '\(name)' has \(value.utf8.count) bytes; the limit is "
                    + "\(MetadataLogCodec.stringLimit).")
        }
    }

    private func shape(
        of name: String, for type: ConfigResourceType
    ) throws(Refusal) -> SettingShape {
        guard let shape = schema.shape(of: name, for: type) else {
            throw Refusal(invalidSettingOf: type, schema.problem(withUnknown: name, for: type))
        }
        return shape
    }

    func settingRecord(
        _ name: String, _ value: String?, of resource: ConfigResource
    ) -> MetadataRecord {
        var record = ConfigRecord()
        record.resourceType = resource.type.rawValue
        record.resourceName = resource.name
        record.name = name
        record.value = value
        return .config(record)
    }
}

extension Refusal {
    /// Kafka refuses a topic's setting as invalid, and for a broker's the whole request.
    fileprivate init(invalidSettingOf type: ConfigResourceType, _ message: String) {
        self.init(type == .broker ? .invalidRequest : .invalidConfig, message)
    }
}

/// What an incremental change does to a setting; the raw value is Kafka's.
private enum SettingOperation: Int8 {
    case set = 0
    case delete = 1
    case append = 2
    case subtract = 3

    private static func split(_ list: String) -> [String] {
        list.utf8.split(separator: UInt8(ascii: ",")).map { String(decoding: $0, as: UTF8.self) }
    }

    /// The list after elements were added that it lacks, or removed.
    func apply(_ operand: String, to list: String) -> String {
        let (elements, before) = (Self.split(operand), Self.split(list))
        // Sets, as either list may have thousands of elements.
        if self == .subtract {
            let removed = elements.exactSet
            return before.filter { !removed.contains($0) }.joined(separator: ",")
        }
        var known = before.exactSet
        return (before + elements.filter { known.insert($0).inserted }).joined(separator: ",")
    }
}

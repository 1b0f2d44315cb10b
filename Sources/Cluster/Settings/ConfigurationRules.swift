internal import ApusMetadata
internal import ApusPrimitives

/// Whether settings may be changed as a client asks. Every answer is a sentence for the client that
/// says what is wrong, or nil.
package enum ConfigurationRules {
    /// One setting of a topic.
    package static func validateTopic(_ name: String, _ value: String) -> String? {
        guard let key = ConfigurationKey.topic(name) else {
            let names = ConfigurationKey.topicKeys.filter { !$0.isInternal }.map(\.name)
            return "there is no topic setting called \(name)" + didYouMean(name, among: names)
        }
        return key.problem(with: value).map { "\(name)=\(value) \($0)" }
    }

    /// All settings that a topic would have, each and together.
    package static func validateTopic(
        overrides: [String: String], broker: BrokerConfiguration
    ) -> String? {
        for (name, value) in overrides.sorted(by: { $0.key < $1.key }) {
            if let problem = validateTopic(name, value) { return problem }
        }
        let topic = TopicConfiguration(
            overrides: overrides.filter { $0.key.hasSuffix(".compaction.lag.ms") }, broker: broker)
        let (least, most) = (topic.minCompactionLagMilliseconds, topic.maxCompactionLagMilliseconds)
        if least > most {
            return "min.compaction.lag.ms=\(least) is more than max.compaction.lag.ms=\(most)"
        }
        return nil
    }

    /// What keeps a topic with these settings from being tiered, if it asks for that.
    package static func validateTiering(
        overrides: [String: String], layers: @autoclosure () -> ConfigurationLayers
    ) -> String? {
        guard overrides["remote.storage.enable"].flatMap(ConfigurationText.boolean) == true else {
            return nil
        }
        let topic = TopicConfiguration(overrides: overrides, layers: layers())
        if topic.compacts {
            return "a tiered topic cannot be compacted. To turn tiered storage off, which deletes "
                + "the records that are only in the bucket, set remote.storage.enable=false and "
                + "remote.log.delete.on.disable=true"
        }
        // A larger default of the broker does no harm: the total retention comes first.
        for (name, local, total) in [
            ("retention.ms", topic.localRetentionMilliseconds, topic.retentionMilliseconds),
            ("retention.bytes", topic.localRetentionBytes, topic.retentionBytes),
        ] where overrides["local.\(name)"] != nil && total >= 0 && (local < 0 || local > total) {
            return "local.\(name)=\(local) exceeds \(name)=\(total)"
        }
        return nil
    }

    /// One setting of a broker, changed while it runs.
    package static func validateBroker(_ name: String, _ value: String) -> String? {
        guard let key = ConfigurationKey.broker(name) else {
            switch KnownKeys.answer(to: name, value: value) {
            case .withoutEffect: return KnownKeys.changeable(name) == nil ? readAtStart(name) : nil
            case .refused(let reason): return "\(name) is not supported: \(reason)"
            case nil: return "\(name) is not a broker setting" + didYouMean(brokerSetting: name)
            }
        }
        if let problem = key.problem(with: value) {
            return "\(name)\(key.isSensitive ? "" : "=\(value)") \(problem)"
        }
        let general = ConfigurationKey.general(of: name) ?? key
        if general.name == "max.connections", Int(ConfigurationText.trim(value)) == 0 {
            return "\(name)=0 is allowed only in server.properties: "
                + "nobody could connect to undo it"
        }
        return key.update == .readOnly ? readAtStart(name) : nil
    }

    /// The warnings for changes at run time that Kafka acts on, of settings that count here only in the file.
    package static func warnings(
        aboutFileOnlySettingsOf now: BrokerConfiguration, after before: BrokerConfiguration
    ) -> [String] {
        now.layers.changedNames.filter { now.layers.changed($0) != before.layers.changed($0) }
            .compactMap { ConfigurationKey.broker($0) }.filter { $0.effect == .onlyFromFile }
            .map { $0.warning("it is read only from server.properties, at startup") }
    }

    private static func readAtStart(_ name: String) -> String {
        "\(name) is read only at startup: set it in server.properties and restart"
    }

    /// What is wrong between the settings of a broker, those that were changed while it runs included,
    /// where each is right by itself.
    package static func validateBroker(_ layers: ConfigurationLayers) -> String? {
        ConfigurationLoader.check(layers).problems.first
    }

    /// One setting of a single group.
    package static func validateGroup(_ name: String, _ value: String) -> String? {
        guard let key = ConfigurationKey.group(name) else {
            let names = ConfigurationKey.ownGroupKeys.map(\.name)
            return "\(name) is not a group setting" + didYouMean(name, among: names)
        }
        return key.problem(with: value).map { "\(name)=\(value) \($0)" }
    }

    /// All settings that a group would have: each within the broker's bounds, and a session that
    /// holds a heartbeat.
    package static func validateGroup(
        own: [String: String], broker: BrokerConfiguration
    ) -> String? {
        let bounds = ConfigurationValues { broker.layers.value($0) }
        let values = ConfigurationValues { name in
            ConfigurationKey.group(name).flatMap {
                broker.layers.value(of: $0, own: own[name], from: .dynamicGroup)?.text
            }
        }
        typealias Share = ShareGroupSettings.OwnSetting
        typealias Streams = StreamsGroupSettings.OwnSetting
        // A broker may start with defaults of these kinds out of bounds, so only own values count.
        let bounded =
            [
                GroupConfiguration.session, GroupConfiguration.heartbeat,
                GroupConfiguration.assignment,
            ]
            + GroupConfiguration.boundedSettings.filter { own[$0] != nil }
        for name in bounded {
            let problem = GroupConfiguration.problem(
                with: values.int64(name), of: name, bounds: bounds)
            if let problem { return problem }
        }
        for (heartbeat, session) in [
            (GroupConfiguration.heartbeat, GroupConfiguration.session),
            (Share.heartbeatInterval.rawValue, Share.sessionTimeout.rawValue),
            (Streams.heartbeatInterval.rawValue, Streams.sessionTimeout.rawValue),
        ] where own[heartbeat] != nil || own[session] != nil {
            if let problem = GroupConfiguration.problem(with: heartbeat, in: session, values) {
                return problem
            }
        }
        let topic = values.string(Share.deadLetterTopic.rawValue)
        if topic.isEmpty { return nil }
        return broker.groups.share.problem(withDeadLetterTopic: topic).map {
            "\(Share.deadLetterTopic.rawValue)=\(topic) is not allowed. \($0)"
        }
    }

    /// Keeps the part of the name that says for which listener it is.
    package static func didYouMean(brokerSetting name: String) -> String {
        let names = ConfigurationKey.brokerKeys.map(\.name) + KnownKeys.suggestions
        let parts = name.split(separator: ".", maxSplits: 4)
        guard name.hasPrefix(ConfigurationKey.listenerPrefix), parts.count == 5 else {
            return didYouMean(name, among: names)
        }
        let scope = ConfigurationKey.mechanisms.contains(parts[3].uppercased()) ? 4 : 3
        let meant = NearestName.find(parts[scope...].joined(separator: "."), among: names)
        return meant.map { "; did you mean \(parts[..<scope].joined(separator: ".")).\($0)?" } ?? ""
    }

    package static func didYouMean(_ name: String, among names: [String]) -> String {
        NearestName.find(name, among: names).map { "; did you mean \($0)?" } ?? ""
    }
}

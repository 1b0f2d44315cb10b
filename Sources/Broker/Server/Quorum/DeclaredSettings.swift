internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusSettings

/// What the controller asks about settings, answered from their declarations.
final class DeclaredSettings: ConfigurationSchema {
    /// The broker whose own settings are the topics' defaults.
    let broker: BrokerConfiguration
    /// The settings of a topic without any of its own, and the broker's changed ones that they follow from. Working them
    /// out takes three times as long as the rest of making a topic.
    private let defaults = Guarded<(changed: [[String: String]], settings: [EffectiveSetting])>(
        ([], []))

    init(broker: BrokerConfiguration) { self.broker = broker }

    private func declaration(_ name: String, _ type: ConfigResourceType) -> ConfigurationKey? {
        switch type {
        case .topic: .topic(name)
        case .broker: .changeable(name)
        case .group: .group(name)
        case .brokerLogger, .clientMetrics: nil
        }
    }

    func shape(of name: String, for type: ConfigResourceType) -> SettingShape? {
        declaration(name, type).map { $0.kind == .list ? .list : .single }
    }

    func problem(with value: String, of name: String, on resource: ConfigResource) -> String? {
        switch resource.type {
        case .topic: ConfigurationRules.validateTopic(name, value)
        // Whoever may change settings could otherwise read the node's files and variables.
        case .broker where ProvidedSettings.hasReference(value):
            "\(name) refers to a config provider, which works only at startup: give the value itself"
        case .broker: ConfigurationRules.validateBroker(name, value)
        case .group: ConfigurationRules.validateGroup(name, value)
        case .brokerLogger, .clientMetrics: "resources of type \(resource.type) have no settings"
        }
    }

    func problem(withUnknown name: String, for type: ConfigResourceType) -> String {
        // Whatever the value: the name is what is wrong.
        problem(with: "", of: name, on: ConfigResource(type, ""))
            ?? "\(name) is not a setting of type \(type)"
    }

    func problem(
        with configuration: ResourceConfiguration, on resource: ConfigResource,
        in image: MetadataImage
    ) -> String? {
        switch resource.type {
        case .topic:
            ConfigurationRules.validateTopic(
                overrides: configuration.dictionary, broker: broker)
                ?? ConfigurationRules.validateTiering(
                    overrides: configuration.dictionary, layers: image.layers(of: broker))
        case .group:
            ConfigurationRules.validateGroup(own: configuration.dictionary, broker: broker)
                ?? deadLetterProblem(with: configuration, on: resource, in: image)
        case .broker:
            ConfigurationRules.validateBroker(
                image.layers(of: broker, with: configuration, on: resource))
                ?? compactionProblem(with: configuration, in: image)
        case .brokerLogger, .clientMetrics: nil
        }
    }

    /// A broker's default must not make a tiered topic compacted.
    private func compactionProblem(
        with configuration: ResourceConfiguration, in image: MetadataImage
    ) -> String? {
        guard let policy = configuration["log.cleanup.policy"],
            ConfigurationText.list(policy).contains("compact")
        else { return nil }
        let tiered = image.topicsByName.first { topic in
            topic.archive != nil
                && image.configuration(of: ConfigResource(.topic, topic.name))["cleanup.policy"]
                    == nil
        }
        return tiered.map {
            "log.cleanup.policy=\(policy) would compact the tiered topic \($0.name): set its "
                + "cleanup.policy=delete first"
        }
    }

    /// A broker that does not know dead letters would archive records without writing them.
    private func deadLetterProblem(
        with configuration: ResourceConfiguration, on group: ConfigResource, in image: MetadataImage
    ) -> String? {
        let defaults = broker.groups.share
        guard let topic = defaults.with(configuration).deadLetterTopic,
            topic != defaults.with(image.configuration(of: group)).deadLetterTopic,
            let id = image.brokerWithoutDeadLetters
        else { return nil }
        return "\(ShareGroupSettings.OwnSetting.deadLetterTopic.rawValue) cannot be set: broker "
            + "\(id) does not support dead letters (share.version 2). Upgrade or unregister it"
    }

    func isOn(_ name: String, in image: MetadataImage) -> (ResourceConfiguration) -> Bool {
        let layers = image.layers(of: broker)
        return { own in
            let overrides = own[name].map { [name: $0] } ?? [:]
            let value = TopicConfiguration.value(name, overrides: overrides, layers: layers)
            return value.flatMap { ConfigurationText.boolean($0.text) } ?? false
        }
    }

    func balanceSettings(in image: MetadataImage) -> BalanceSettings? {
        let values = image.layers(of: broker).values
        guard values.bool("cluster.balance.enable") else { return nil }
        return BalanceSettings(
            interval: values.int64("cluster.balance.interval.ms"),
            maxMoves: values.int("cluster.balance.max.moves"),
            brokerTimeout: values.int64("cluster.balance.broker.timeout.ms"),
            diskPercent: values.int("cluster.balance.disk.max.percent"),
            hold: values.int64("cluster.balance.hold.ms"))
    }

    func defaultValue(of name: String, for type: ConfigResourceType) -> String? {
        switch type {
        case .topic:
            TopicConfiguration.entries(overrides: [:], broker: broker).first { $0.name == name }?
                .value
        default: declaration(name, type)?.defaultText
        }
    }

    func effectiveTopicSettings(
        overrides: ResourceConfiguration, in image: MetadataImage
    ) -> [EffectiveSetting] {
        let layers = image.layers(of: broker)
        let own = overrides.dictionary
        if !own.isEmpty { return Self.effective(own, layers) }
        let changed = [layers.forCluster, layers.forBroker]
        return defaults.withLock { defaults in
            if defaults.changed != changed { defaults = (changed, Self.effective([:], layers)) }
            return defaults.settings
        }
    }

    private static func effective(_ own: [String: String], _ layers: ConfigurationLayers)
        -> [EffectiveSetting]
    {
        TopicConfiguration.entries(overrides: own, layers: layers).map {
            EffectiveSetting(
                name: $0.name, value: $0.value,
                source: EffectiveSetting.Source(rawValue: $0.source.rawValue) ?? .builtIn,
                isReadOnly: $0.isReadOnly, isSensitive: $0.isSensitive)
        }
    }
}

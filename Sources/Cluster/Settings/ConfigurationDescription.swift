internal import ApusPrimitives

/// One setting as DescribeConfigs shows it.
package struct ConfigurationEntry: Sendable {
    /// A value for the same setting that was given under some name, somewhere.
    package struct Synonym: Sendable, Equatable {
        package let name: String
        package let value: String?
        package let source: ConfigurationSource
    }

    package let name: String
    /// nil where there is none, or where it must not be shown.
    package private(set) var value: String?
    package let source: ConfigurationSource
    package let isReadOnly: Bool
    package let isSensitive: Bool
    /// Every value given, the one that counts first.
    package private(set) var synonyms: [Synonym]
    package let kind: ConfigurationKey.Kind
    package let documentation: String

    package init(
        _ key: ConfigurationKey, value: (text: String, source: ConfigurationSource)?,
        synonyms: [Synonym], isHidden: Bool = false
    ) {
        name = key.name
        self.value = key.isSensitive || isHidden ? nil : value.map { key.canonical($0.text) }
        source = value?.source ?? .defaultValue
        isReadOnly = key.update == .readOnly
        isSensitive = key.isSensitive || isHidden
        self.synonyms = synonyms
        kind = key.kind
        documentation = key.documentation
    }

    package init(logger: String, level: String) {
        (name, value, source) = (logger, level, .dynamicLogger)
        (isReadOnly, isSensitive, synonyms) = (false, false, [])
        (kind, documentation) = (.string, "The least severe level that is logged.")
    }

    /// For a setting whose default depends on the cluster. Any other entry stays as it is.
    package func withDefault(_ number: Int, of setting: String) -> Self {
        guard name == setting, source == .defaultValue else { return self }
        var entry = self
        entry.value = "\(number)"
        entry.synonyms = [Synonym(name: name, value: entry.value, source: source)]
        return entry
    }

    /// Kafka's tools take every rate that a broker describes for a throttle in force.
    package var isUnsetThrottle: Bool {
        source == .defaultValue
            && (name.hasSuffix(".replication.throttled.rate")
                || name == "replica.alter.log.dirs.io.max.bytes.per.second")
    }
}

extension BrokerConfiguration {
    /// Every broker setting, sorted by name, and those of Kafka that were set while the broker runs.
    package var entries: [ConfigurationEntry] {
        let foreign = layers.changedNames.compactMap { KnownKeys.changeable($0) }
        let ofListeners = Set(layers.changedNames + layers.atStart.keys).compactMap {
            ConfigurationKey.ofListener($0)
        }
        let keys = ConfigurationKey.brokerKeys.filter { !$0.isInternal } + foreign + ofListeners
        return keys.sorted { $0.name < $1.name }.map { key in
            let names = [ConfigurationKey.Synonym(name: key.name, factor: 1)]
            let value = layers.value(names)
            return ConfigurationEntry(
                key, value: value, synonyms: layers.given(names),
                isHidden: layers.hides(key, from: value?.source))
        }
    }

    /// What was set for all brokers while running, sorted by name.
    package var clusterDefaultEntries: [ConfigurationEntry] {
        layers.forCluster.sorted { $0.key < $1.key }.compactMap { name, text in
            guard let key = ConfigurationKey.changeable(name) else { return nil }
            return ConfigurationEntry(
                key, value: (text, .dynamicDefaultBroker),
                synonyms: [
                    .init(
                        name: name, value: key.isSensitive ? nil : key.canonical(text),
                        source: .dynamicDefaultBroker)
                ])
        }
    }
}

extension TopicConfiguration {
    /// Every setting of a topic with these settings of its own, sorted by name.
    package static func entries(
        overrides: [String: String], broker: BrokerConfiguration
    ) -> [ConfigurationEntry] {
        entries(overrides: overrides, layers: broker.layers)
    }

    /// The same, as a broker with these settings has it.
    package static func entries(
        overrides: [String: String], layers: ConfigurationLayers
    ) -> [ConfigurationEntry] {
        layers.entries(
            ConfigurationKey.topicKeys.filter { !$0.isInternal }, own: overrides,
            from: .dynamicTopic)
    }
}

extension GroupConfiguration {
    /// Every setting of a group with these settings of its own, sorted by name.
    package static func entries(
        own: [String: String], broker: BrokerConfiguration
    ) -> [ConfigurationEntry] {
        broker.layers.entries(ConfigurationKey.ownGroupKeys, own: own, from: .dynamicGroup)
    }
}

extension ConfigurationLayers {
    /// The settings of a topic or a group that has some of its own.
    fileprivate func entries(
        _ keys: [ConfigurationKey], own: [String: String], from source: ConfigurationSource
    ) -> [ConfigurationEntry] {
        keys.map { key in
            let value = value(of: key, own: own[key.name], from: source)
            var synonyms = given(key.synonyms)
            if let value, value.source == source {
                synonyms.insert(
                    .init(name: key.name, value: key.canonical(value.text), source: source), at: 0)
            }
            return ConfigurationEntry(key, value: value, synonyms: synonyms)
        }
    }

    /// Whether the value is free text from a config provider, and so may be a secret.
    fileprivate func hides(_ key: ConfigurationKey, from source: ConfigurationSource?) -> Bool {
        guard source == .staticBroker, providedNames.contains(key.name), case .any = key.limit
        else { return false }
        return key.kind == .string || key.kind == .list
    }

    /// Every value given under one of the names, in the order in which they would count, each in
    /// its own name's unit; the declared defaults last.
    func given(_ names: [ConfigurationKey.Synonym]) -> [ConfigurationEntry.Synonym] {
        var found: [ConfigurationEntry.Synonym] = []
        func add(_ name: String, _ text: String?, _ source: ConfigurationSource) {
            guard let text, let key = ConfigurationKey.changeable(name) else { return }
            let shown = key.isSensitive || hides(key, from: source) ? nil : key.canonical(text)
            found.append(.init(name: name, value: shown, source: source))
        }
        for (source, values) in inOrder {
            for name in names { add(name.name, values[name.name], source) }
        }
        for name in names {
            add(name.name, ConfigurationKey.broker(name.name)?.defaultText, .defaultValue)
        }
        return found
    }
}

package import ApusPrimitives

/// Everything that is wrong with what a broker was told, a line each.
package struct ConfigurationProblems: Error, Sendable, Equatable {
    package let lines: [String]

    package init(lines: [String]) {
        self.lines = lines
    }
}

/// Turns what was written into a configuration, or into the list of everything wrong with it.
///
/// A later entry for a key overrides an earlier one. What is wrong with one value is found first;
/// then what is wrong between values, as far as these are right by themselves.
package struct ConfigurationLoader {
    package private(set) var problems: [String] = []
    package private(set) var warnings: [String] = []
    /// The entry that counts for each key.
    private var written: [String: Property] = [:]
    /// Keys whose own value is wrong.
    private var wrong: Set<String> = []
    /// Settings of Kafka that have no effect, in the order in which they were found.
    private(set) var ignoredNames: [String] = []
    private var layers = ConfigurationLayers()
    /// What config providers made of the settings; nil while the node runs.
    private var provided: ProvidedSettings?
    package let hostName: String

    /// - Parameters:
    ///   - hostName: what clients are told to connect to where a listener names no host.
    ///   - files: where the node's directories and the files of config providers are.
    ///   - variable: the environment, for config providers.
    package static func load(
        _ properties: [Property], hostName: String, files: any FileSystem = PosixFileSystem(),
        variable: ProvidedSettings.Variables = { PosixProcess.variable($0) }
    ) throws(ConfigurationProblems) -> (configuration: BrokerConfiguration, warnings: [String]) {
        var loader = ConfigurationLoader(hostName: hostName)
        let provided = ProvidedSettings(properties, files: files, variable: variable)
        loader.provided = provided
        loader.layers.providedNames = Set(provided.written.keys)
        let era = ZooKeeperEra(provided.properties)
        (loader.problems, loader.ignoredNames) = (era.problems, era.ignored)
        loader.take(era.properties)
        loader.chooseLogDir(files)
        let addresses = loader.checkTogether(controlPlane: era.controlPlane)
        loader.layers.impliedListenerModel = addresses.impliedListenerModel
        loader.warnings = loader.warnings.map(provided.hidingValues)
        if !loader.problems.isEmpty {
            throw ConfigurationProblems(lines: loader.problems.map(provided.hidingValues))
        }
        if !loader.ignoredNames.isEmpty {
            loader.warnings.append(KnownKeys.warning(about: loader.ignoredNames))
        }
        return (BrokerConfiguration(layers: loader.layers, addresses: addresses), loader.warnings)
    }

    /// The same for settings by name.
    package static func load(
        _ settings: [String: String], hostName: String
    ) throws(ConfigurationProblems) -> (configuration: BrokerConfiguration, warnings: [String]) {
        let properties = settings.sorted { $0.key < $1.key }.map {
            Property(key: $0.key, value: $0.value, origin: "settings")
        }
        return try load(properties, hostName: hostName)
    }

    /// What is wrong with one setting by itself, if a node were to start with it.
    package static func problem(with value: String, of name: String) -> String? {
        var loader = ConfigurationLoader(hostName: "localhost")
        loader.take([Property(key: name, value: value, origin: "server.properties")])
        return loader.problems.first
    }

    private init(hostName: String) { self.hostName = hostName }

    /// What settings that are right by themselves say together, and what is wrong between them: for
    /// those that are changed while a broker runs.
    package static func check(
        _ layers: ConfigurationLayers
    ) -> (addresses: BrokerAddresses, problems: [String]) {
        var loader = ConfigurationLoader(hostName: "localhost")
        loader.layers = layers
        return (loader.checkTogether(), loader.problems)
    }

    /// Decides what `log.dir` means.
    private mutating func chooseLogDir(_ files: any FileSystem) {
        let isDefault = [nil, CommandLineOrigin.controllerDefaults]
            .contains(written["log.dir"]?.origin)
        if isDefault, roles == [.controller], let metadata = layers.atStart["metadata.log.dir"] {
            // A controller that is given only this directory needs no other.
            layers.atStart["log.dir"] = metadata
            layers.isLogDirOnePath = true
        } else if findsDataInWholeLogDir(files) {
            layers.isLogDirOnePath = true
        }
    }

    /// Finds what is wrong between values.
    private mutating func checkTogether(controlPlane: String? = nil) -> BrokerAddresses {
        checkNode()
        checkDirectories()
        var addresses = addresses()
        let model = checkZooKeeper(&addresses, controlPlane: controlPlane)
        checkQuorum(addresses)
        checkLimits(addresses)
        checkSecurity(addresses)
        if let model { addImpliedListener(like: model, to: &addresses) }
        checkTimes()
        checkConsumerGroups()
        checkGroupDefaults(of: "share")
        checkGroupDefaults(of: "streams")
        return addresses
    }

    /// Values as they stand so far; wrong ones are left out, so their defaults show.
    package var values: ConfigurationValues { layers.values }

    /// Whether somebody gave the setting a good value.
    package func isSet(_ key: String) -> Bool { layers.atStart[key] != nil }

    /// Settings with a good value, sorted by name.
    var setNames: [String] { layers.atStart.keys.sorted() }

    /// Notes that the value of the first of `keys` does not do. Says nothing where one of them is
    /// wrong by itself: the sentence would be about a default that nobody chose.
    package mutating func refuse(_ keys: String..., because sentence: String) {
        if keys.contains(where: wrong.contains) { return }
        let origin = keys.compactMap { written[$0]?.origin }.first.map { "\($0): " } ?? ""
        problems.append("\(origin)\(sentence)")
    }

    /// Notes that what the setting says could not be read, so that nothing is concluded from it.
    package mutating func distrust(_ key: String) { wrong.insert(key) }

    /// Notes that the setting has no effect.
    mutating func ignore(_ key: String) {
        if !ignoredNames.contains(key) { ignoredNames.append(key) }
    }

    package mutating func warn(_ key: String, _ sentence: String) {
        warnings.append((written[key].map { "\($0.origin): " } ?? "") + sentence)
    }

    // MARK: One value at a time

    private mutating func take(_ properties: [Property]) {
        let properties = properties.map(\.withoutFinalCommas)
        for property in properties { note(property) }
        for property in properties where written[property.key] == property {
            let (name, value) = (property.key, property.value)
            // Kafka's default, which templates write out.
            if name == "broker.id", ConfigurationText.trim(value) == "-1", written["node.id"] != nil
            {
                continue
            }
            if ConfigurationKey.broker(name) != nil {
                if let problem = provided?.problems[name] {
                    refuse(name, because: problem)
                    distrust(name)
                } else {
                    checkValue(property)
                }
                continue
            }
            switch KnownKeys.answer(to: name, value: value) {
            case .withoutEffect where provided?.providerKeys.contains(name) == true: break
            case .withoutEffect: ignore(name)
            case .refused(let reason):
                problems.append("\(property.origin): \(name) is not supported: \(reason)")
            case nil: problems.append("\(property.origin): \(unknown(name))")
            }
        }
    }

    private mutating func note(_ property: Property) {
        let name = property.key
        let earlier = written.updateValue(property, forKey: name)
        guard let key = ConfigurationKey.broker(name) else { return }
        if let earlier, property.origin != CommandLineOrigin.override {
            warnings.append(
                "\(property.origin): \(name) was also set at \(earlier.origin); this value is used")
        }
        if case .none(let reason) = key.effect {
            warnings.append("\(property.origin): \(key.warning(reason))")
        }
    }

    private mutating func checkValue(_ property: Property) {
        guard let key = ConfigurationKey.broker(property.key) else { return }
        guard let problem = key.problem(with: property.value) else {
            // An empty value of a setting without default is Kafka's way to leave it unset.
            let isEmpty = ConfigurationText.trim(property.value).isEmpty
            let hasDefault = (ConfigurationKey.general(of: key.name) ?? key).defaultText != nil
            if !isEmpty || hasDefault { layers.atStart[key.name] = property.value }
            return
        }
        wrong.insert(key.name)
        let shown = key.isSensitive ? "" : "=\(provided?.written[key.name] ?? property.value)"
        problems.append("\(property.origin): \(key.name)\(shown) \(problem)")
    }

    private func unknown(_ name: String) -> String {
        if let topic = ConfigurationKey.topic(name), let broker = topic.synonyms.first {
            return
                "\(name) is a setting of topics; the broker's default for it is \(broker.name)"
        }
        return "no setting is called \(name)" + ConfigurationRules.didYouMean(brokerSetting: name)
    }
}

extension BrokerConfiguration {
    /// A configuration from settings by name, for tests and for a broker inside a program.
    package init(
        _ settings: [String: String] = [:], hostName: String = "localhost"
    ) throws(ConfigurationProblems) {
        self = try ConfigurationLoader.load(settings, hostName: hostName).configuration
    }
}

/// The origins of settings that do not come from a file.
package enum CommandLineOrigin {
    package static let override = "--override"
    /// What `controllerd` assumes unless it is told otherwise.
    static let controllerDefaults = "controllerd"
}

package import ApusPrimitives
package import ApusSecurity

/// Turns the JAAS file that `KAFKA_OPTS` names into `sasl.jaas.config` settings of the SASL listeners.
///
/// As in Kafka:
/// - `listener.name.NAME.MECHANISM.sasl.jaas.config` overrides the file.
/// - A listener uses the section `name.KafkaServer` if there is one, and else `KafkaServer`.
/// - Nothing is taken from the file if no listener uses SASL.
package struct ListenerLogins {
    package private(set) var settings: [Property] = []
    /// Why the file, or a part of it, is not used. The settings may be complete without it.
    package private(set) var problems: [String] = []

    package init(_ properties: [Property], _ options: JavaOptions, _ files: any FileSystem) {
        let given = GivenSettings(properties)
        if given[ZooKeeperConfiguration.key] != nil,
            let file = try? LoginFile(namedIn: options, files), file.has("Client")
        {
            problems = [
                "\(file.path): the section Client has no effect: Apus does not log in to ZooKeeper"
            ]
        }
        guard options.loginFile != nil, !given.saslListenerNames.isEmpty else { return }
        do {
            guard let file = try LoginFile(namedIn: options, files) else { return }
            for listener in given.saslListenerNames { add(listener, from: file, beside: given) }
        } catch {
            problems = ["\(error)"]
        }
    }

    private mutating func add(_ listener: String, from file: LoginFile, beside given: GivenSettings)
    {
        let section =
            file.has("\(listener).KafkaServer") ? "\(listener).KafkaServer" : "KafkaServer"
        for mechanism in ConfigurationKey.mechanisms {
            let key = ListenerSetting.name(
                "\(mechanism.lowercased()).sasl.jaas.config", of: listener)
            guard given[key] == nil else { continue }
            do {
                guard let module = try file.module(for: mechanism, in: section) else { continue }
                settings.append(Property(key: key, value: module, origin: file.path))
            } catch {
                if !problems.contains("\(error)") { problems.append("\(error)") }
            }
        }
    }
}

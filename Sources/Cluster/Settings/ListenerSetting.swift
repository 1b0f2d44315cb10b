internal import ApusPrimitives

/// The name of a broker setting that is given for one listener, `listener.name.LISTENER.SETTING`, or
/// for one SASL mechanism of it, `listener.name.LISTENER.MECHANISM.SETTING`.
///
/// Kafka accepts every broker setting in both forms, and acts on few of them.
package struct ListenerSetting {
    /// No setting has a longer name, in bytes.
    private static let longestSetting = 100

    /// The name of the setting that holds for all listeners.
    let general: String
    /// `LISTENER` or `LISTENER.MECHANISM`. A listener's name may have dots, so this is ambiguous.
    private let scope: String

    /// nil unless `name` has the prefix and ends in a setting of Apus or Kafka.
    package init?(_ name: String) {
        guard name.hasPrefix(ConfigurationKey.listenerPrefix) else { return nil }
        let rest = name.utf8.dropFirst(ConfigurationKey.listenerPrefix.utf8.count)
        for dot in rest.indices.suffix(Self.longestSetting) where rest[dot] == UInt8(ascii: ".") {
            let general = String(decoding: rest[dot...].dropFirst(), as: UTF8.self)
            guard dot > rest.startIndex,
                ConfigurationKey.general(general) != nil || KnownKeys.isKnown(general)
            else { continue }
            self.general = general
            scope = String(decoding: rest[..<dot], as: UTF8.self)
            return
        }
        return nil
    }

    /// The name that `setting` has on `listener`.
    package static func name(_ setting: String, of listener: String) -> String {
        "\(ConfigurationKey.listenerPrefix)\(listener.lowercased()).\(setting)"
    }

    /// Whether it is given for `listener` as a whole.
    package func isOf(_ listener: String) -> Bool { scope == listener.lowercased() }

    /// The name as it is meant for one of `listeners`, if it differs at most by dots in the place of
    /// underscores and dashes. A variable's name does not tell them apart.
    package func respelt(for listeners: [String]) -> String? {
        let scopes = listeners.flatMap { listener in
            ([listener] + ConfigurationKey.mechanisms.map { "\(listener).\($0)" }).map {
                $0.lowercased()
            }
        }
        let words = { (text: String) in text.split { "._-".contains($0) } }
        let meant = scopes.first { $0 == scope } ?? scopes.first { words($0) == words(scope) }
        return meant.map { Self.name(general, of: $0) }
    }

    /// The mechanism of `listener` that it is given for, if any.
    package func mechanism(of listener: String) -> String? {
        ConfigurationKey.mechanisms.first { scope == "\(listener).\($0)".lowercased() }
    }
}

extension ConfigurationKey {
    static let listenerPrefix = "listener.name."
    /// The limits that a listener may have for itself, on top of the broker's.
    static let connectionLimitNames = ["max.connections", "max.connection.creation.rate"]

    /// The general setting of one that Apus acts on for a single listener; nil for any other name.
    static func general(of name: String) -> ConfigurationKey? {
        guard let setting = ListenerSetting(name)?.general,
            connectionLimitNames.contains(setting)
                || ofListeners.contains(where: { $0.name == setting })
        else { return nil }
        return general(setting)
    }

    /// A setting of one listener, with the type and range of the general one. Its stores and
    /// connection limits can be changed while the node runs (KIP-226).
    static func ofListener(_ name: String) -> ConfigurationKey? {
        guard let general = general(of: name) else { return nil }
        let isOfStore = ["ssl.key", "ssl.truststore."].contains(where: general.name.hasPrefix)
        return ConfigurationKey(
            name, general.kind, default: nil, limit: general.limit, general.importance,
            update: isOfStore ? .clusterWide : general.update, general.documentation)
    }
}

extension ConfigurationLoader {
    /// Checks that each setting for one listener names a listener, and warns of those that this node
    /// does not act on.
    ///
    /// - Parameter own: the listeners that this node has or connects to.
    mutating func checkListenerSettings(_ addresses: BrokerAddresses, own: [String]) {
        let names = (setNames + ignoredNames).filter {
            $0.hasPrefix(ConfigurationKey.listenerPrefix)
        }
        if names.isEmpty { return }
        // Brokers and controllers often share one file, whose map names the listeners of both.
        let map = "listener.security.protocol.map"
        let others = (isSet(map) ? values.list(map) : []).map { entry in
            ConfigurationText.trim(String(entry.prefix { $0 != ":" }))
        }
        for name in names {
            guard let setting = ListenerSetting(name) else { continue }
            let isMeant = { setting.isOf($0) || setting.mechanism(of: $0) != nil }
            if let listener = own.first(where: setting.isOf) ?? own.first(where: isMeant) {
                if actsOn(setting, of: listener, addresses) { continue }
                if setting.general == "ssl.client.auth" {
                    let right = ListenerSetting.name(setting.general, of: listener)
                    refuse(name, because: "\(name) cannot be set for one mechanism: write \(right)")
                }
                ignore(name)
            } else if others.contains(where: isMeant) {
                ignore(name)
            } else {
                // The listener that was meant would silently stay as it is.
                refuse(
                    name, "listeners",
                    because: "\(name) matches no listener: write \(ConfigurationKey.listenerPrefix)"
                        + "NAME.SETTING with the listener's name in lower case")
            }
        }
    }

    private func actsOn(
        _ setting: ListenerSetting, of listener: String, _ addresses: BrokerAddresses
    ) -> Bool {
        if let mechanism = setting.mechanism(of: listener) {
            return mechanism != ConfigurationKey.kerberos
                && ConfigurationKey.ofMechanisms.contains { $0.name == setting.general }
        }
        return !ConfigurationKey.connectionLimitNames.contains(setting.general)
            || addresses.listeners.contains { $0.name == listener }
    }
}

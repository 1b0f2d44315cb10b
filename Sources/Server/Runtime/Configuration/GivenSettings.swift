internal import ApusPrimitives

/// Settings as they were written, before they are checked. A later entry counts over an earlier one.
struct GivenSettings {
    let properties: [Property]

    init(_ properties: [Property]) { self.properties = properties }

    /// The trimmed value; nil if it is missing or empty.
    subscript(key: String) -> String? {
        let value = properties.last { $0.key == key }.map { ConfigurationText.trim($0.value) }
        return value?.isEmpty == false ? value : nil
    }

    /// The well-formed listeners of a setting.
    func listeners(_ key: String) -> [Listener] {
        ConfigurationText.list(self[key] ?? "").compactMap {
            if case .value(let listener) = Listener.parse($0) { listener } else { nil }
        }
    }

    /// The names of this node's listeners and of the controllers' listeners, in lower case.
    var listenerNames: [String] {
        let names =
            listeners("listeners").map(\.name)
            + ConfigurationText.list(self["controller.listener.names"] ?? "")
        return Set(names.map { $0.lowercased() }).sorted()
    }

    /// Those of `listenerNames` that use SASL.
    var saslListenerNames: [String] {
        let map = ConfigurationText.list(self["listener.security.protocol.map"] ?? "").map {
            $0.lowercased().split(separator: ":").map { ConfigurationText.trim(String($0)) }
        }
        return listenerNames.filter { name in
            (map.first { $0.first == name }?.last ?? name).hasPrefix("sasl_")
        }
    }
}

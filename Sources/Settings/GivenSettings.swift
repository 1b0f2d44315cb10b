package import ApusPrimitives

/// Settings as they were written, before they are checked. A later entry counts over an earlier one.
package struct GivenSettings {
    package let properties: [Property]

    package init(_ properties: [Property]) { self.properties = properties }

    /// The trimmed value; nil if it is missing or empty.
    package subscript(key: String) -> String? {
        let value = properties.last { $0.key == key }.map { ConfigurationText.trim($0.value) }
        return value?.isEmpty == false ? value : nil
    }

    /// The well-formed listeners of a setting.
    package func listeners(_ key: String) -> [ListenerAddress] {
        ConfigurationText.list(self[key] ?? "").compactMap {
            if case .value(let listener) = ListenerAddress.parse($0) { listener } else { nil }
        }
    }

    /// The names of this node's listeners and of the controllers' listeners, in lower case.
    package var listenerNames: [String] {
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

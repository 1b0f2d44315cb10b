/// What `zookeeper.connect` implies for the listeners.
extension ConfigurationLoader {
    /// The implied listener's port is so much higher than the advertised port of its model. The usual ports of
    /// brokers that share a host differ by 1, 100 or 10,000.
    private static let portDistance: UInt16 = 700
    private static let mechanismKey = "sasl.mechanism.inter.broker.protocol"

    /// Returns the listener whose host and security the implied controller listener takes; nil if none is implied.
    ///
    /// - Parameter controlPlane: `control.plane.listener.name`.
    mutating func checkZooKeeper(_ addresses: inout BrokerAddresses, controlPlane: String?)
        -> String?
    {
        let (key, name) = (ZooKeeperConfiguration.key, ZooKeeperConfiguration.listenerName)
        guard let text = values.optionalText(key) else { return nil }
        if case .problem(let problem) = ZooKeeperConfiguration.parse(text) {
            refuse(
                key,
                because: "\(key)=\(text) is not of the form host:port,host:port/chroot: \(problem)")
        }
        guard values.list("controller.listener.names").isEmpty else { return nil }
        let names = addresses.listeners.map(\.name)
        if names.contains(name) {
            refuse(
                "listeners",
                because:
                    "listeners has \(name), which is the name of the controller listener that \(key) "
                    + "implies: choose another name, or set controller.listener.names=\(name)")
        }
        let model = controlPlane ?? addresses.interBrokerListenerName
        if controlPlane != nil, !names.contains(model) {
            refuse("listeners", because: "control.plane.listener.name=\(model) is not in listeners")
        }
        addresses.peerListeners = Set([addresses.interBrokerListenerName, model]).sorted().map {
            PeerListener(name: $0, mechanismKey: Self.mechanismKey)
        }
        return model
    }

    /// Call this after the checks of security: what is right for the model is right for this listener.
    func addImpliedListener(like model: String, to addresses: inout BrokerAddresses) {
        guard let place = addresses.listeners.firstIndex(where: { $0.name == model }) else {
            return
        }
        let (bound, told) = (addresses.listeners[place], addresses.advertisedListeners[place])
        // Containers bind the same port, and advertise different ones if they share an address.
        let base = told.port == 0 ? bound.port : told.port
        let (port, isTooHigh) = base.addingReportingOverflow(Self.portDistance)
        let own =
            addresses.listeners + [addresses.metricsListener, addresses.console].compactMap { $0 }
        let isUsable = base != 0 && !isTooHigh && !own.contains { $0.port == port }
        let name = ZooKeeperConfiguration.listenerName
        addresses.controllerListeners = [
            .init(name: name, host: bound.host, port: isUsable ? port : 0)
        ]
        addresses.advertisedControllerListeners = [.init(name: name, host: told.host, port: 0)]
        addresses.protocols[name] = addresses.protocols[model]
        addresses.peerListeners.append(PeerListener(name: name, mechanismKey: Self.mechanismKey))
        addresses.impliedListenerModel = model
    }
}

extension ConfigurationLayers {
    /// The setting that stands for `name`. The implied controller listener has those of its model, but only the
    /// mechanism that nodes log in with.
    func standIn(for name: String) -> String {
        guard let model = impliedListenerModel else { return name }
        let prefix = ListenerSetting.name("", of: ZooKeeperConfiguration.listenerName)
        guard name.hasPrefix(prefix) else { return name }
        let setting = String(name.dropFirst(prefix.count))
        if setting == "sasl.enabled.mechanisms" { return "sasl.mechanism.inter.broker.protocol" }
        return ListenerSetting.name(setting, of: model)
    }
}

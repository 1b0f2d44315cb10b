package import ApusMetadata

extension MetadataImage {
    /// A broker's settings with those that were changed while it runs.
    package func settings(of broker: BrokerConfiguration) -> BrokerConfiguration {
        broker.applying(
            forCluster: configuration(of: .clusterDefault).dictionary,
            forBroker: configuration(of: ConfigResource(.broker, "\(broker.nodeID)")).dictionary)
    }

    /// What was given for a broker's settings, as it would be if `resource` had `changed`.
    package func layers(
        of broker: BrokerConfiguration, with changed: ResourceConfiguration? = nil,
        on resource: ConfigResource? = nil
    ) -> ConfigurationLayers {
        let given = { (asked: ConfigResource) in
            (asked == resource ? changed : nil) ?? configuration(of: asked)
        }
        return broker.layers.applying(
            forCluster: given(.clusterDefault).dictionary,
            forBroker: given(ConfigResource(.broker, "\(broker.nodeID)")).dictionary)
    }
}

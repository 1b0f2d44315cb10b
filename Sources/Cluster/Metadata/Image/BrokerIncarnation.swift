package import ApusPrimitives

/// The present life of a broker, as far as partitions ask.
package struct BrokerIncarnation: Equatable, Sendable {
    package let epoch: BrokerEpoch
    /// Whether it may lead partitions and join in-sync sets.
    package let isActive: Bool

    package init(_ broker: BrokerImage) {
        epoch = broker.epoch
        isActive = broker.isActive
    }
}

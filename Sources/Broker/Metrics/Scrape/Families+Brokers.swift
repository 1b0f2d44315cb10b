internal import ApusMetadata
internal import ApusPrimitives

/// How the cluster's brokers are registered, as this node knows it, under the names of Kafka's controller.
extension MetricsSource {
    func brokerFamilies(_ image: MetadataImage) -> [MetricFamily] {
        let brokers = Array(image.brokers.values)
        let prefix = "kafka_controller_kafkacontroller_"
        func count(
            _ name: String, _ help: String, _ isCounted: (BrokerImage) -> Bool
        ) -> MetricFamily {
            MetricFamily(prefix + name, .gauge, help, .count(brokers.count(where: isCounted)))
        }
        return [
            count("activebrokercount", "Brokers that are not fenced.") { !$0.isFenced },
            count(
                "fencedbrokercount", "Brokers that are fenced: unresponsive, starting or stopped."
            ) {
                $0.isFenced
            },
            count("controlledshutdownbrokercount", "Brokers in controlled shutdown.") {
                $0.isInControlledShutdown
            },
            MetricFamily(
                prefix + "brokerregistrationstate", .gauge,
                "10: fenced; 20: in controlled shutdown; 30: active.", by: "broker",
                brokers.map {
                    ("\($0.id)", .count($0.isFenced ? 10 : $0.isInControlledShutdown ? 20 : 30))
                }),
        ]
    }
}

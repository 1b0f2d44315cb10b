internal import ApusPrimitives

/// One family of Prometheus' text format.
struct GatewayMetric: Sendable {
    var name: String
    var help: String
    var isCounter: Bool
    var samples: [(labels: KeyValuePairs<String, String>, value: MetricValue)]

    /// A family without samples still has its head.
    func write(into writer: inout ExpositionWriter) {
        writer.head(of: name, help: help, type: isCounter ? "counter" : "gauge")
        for sample in samples {
            writer.name(name)
            for (label, value) in sample.labels { writer.label(label, value) }
            writer.value(sample.value)
        }
    }
}

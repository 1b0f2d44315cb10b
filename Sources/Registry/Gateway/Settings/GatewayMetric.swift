/// One family of Prometheus' text format.
struct GatewayMetric: Sendable {
    var name: String
    var help: String
    var isCounter: Bool
    /// Labels are as they stand between the braces, such as `status="2xx"`, or empty.
    var samples: [(labels: String, value: Int64)]
}

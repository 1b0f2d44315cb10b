/// One measurement of a store or a node, at one moment.
public struct LogMetric: Sendable, Hashable {
    /// For example `partition-bytes`.
    public let name: String
    /// What it is about, such as `topic` and `partition`.
    public let labels: [String: String]
    /// A count, an offset or a number of bytes.
    public let value: Double

    package init(_ name: String, _ value: some BinaryInteger, labels: [String: String] = [:]) {
        (self.name, self.labels, self.value) = (name, labels, Double(value))
    }

    /// What a store and a node both tell of a partition.
    package static func all(of place: Place, start: Int64, end: Int64, bytes: Int) -> [LogMetric] {
        [
            LogMetric("partition-start-offset", start, labels: place.labels),
            LogMetric("partition-end-offset", end, labels: place.labels),
            LogMetric("partition-bytes", bytes, labels: place.labels),
        ]
    }
}

internal import ApusRecordFormat

/// What it costs to read every produced record: batches as the broker takes them by default, beside
/// the same ones from producers it trusts, whose figure stands in the limit's place.
struct ProduceValidationScenario: Scenario {
    let name = "produce-validation"
    let summary = "broker CPU a GB produced with every record read, beside validate.records=false"

    private static let batchBytes = 64 << 10

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        var figures: [Figure] = []
        for compression: Compression in [.none, .lz4, .snappy, .gzip] {
            for value in [100, 1000] {
                let batches = ProducedBatches(
                    bytes: Self.batchBytes, count: bench.scaled(1 << 29) / Self.batchBytes,
                    value: value, compression: compression)
                let (read, trusted) = try bench.compare { () throws(BenchmarkFailed) in
                    try bench.producing(batches)
                } limit: { () throws(BenchmarkFailed) in
                    try bench.producing(batches, ["log.validate.records=false"])
                }
                let codec = compression == .none ? "uncompressed" : "\(compression)"
                figures.append(
                    Figure(
                        what: "\(codec), records of \(value) bytes", unit: "CPU s/GB", ours: read,
                        limit: trusted))
            }
        }
        return figures
    }
}

extension RecordBatch {
    /// Control batches are small; one that expands to more is damaged.
    private static let controlLimit = 1 << 20

    /// The records of a control batch; none for a batch of data.
    package func controlRecords() throws -> [ControlRecord] {
        guard header.attributes.isControl else { return [] }
        var records = try records(decompressionLimit: Self.controlLimit)
        return try records.rest().map { try ControlRecord($0) }
    }
}

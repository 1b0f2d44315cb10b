internal import ApusPrimitives

/// Shows the binary keys of a PRINT as a stream or a table on its topic declares them.
struct PrintedKeys {
    private let coder: SourceCoder

    /// nil if nothing says what the keys are.
    init?(of topic: Name, in catalog: SQLCatalog) {
        let keyed = catalog.sources.filter { $0.keyCount > 0 && !$0.keyFormat.kind.usesRegistry }
        guard
            let source = keyed.first(where: { $0.topic.exact == topic.text })
                ?? keyed.first(where: { topic.resembles($0.topic) }),
            let coder = try? SourceCoder(source, at: TextPlace())
        else { return nil }
        self.coder = coder
    }

    func decode(_ row: SQLRow) -> SQLRow {
        guard let index = row.columns.firstIndex(of: "ROWKEY"),
            case .bytes(let bytes) = row.values[index]
        else { return row }
        var (columns, values) = (Row(), row.values)
        let record = SQLRecord(partition: 0, offset: 0, timestamp: 0, key: Bytes(bytes), value: nil)
        guard (try? coder.read(record, nil, into: &columns)) != nil else { return row }
        values[index] = coder.keyCount == 1 ? columns[0] : .array(Array(columns[..<coder.keyCount]))
        if let window = coder.source.window {
            let start = coder.source.columns.count
            values[index] = .string(
                "[\(values[index])@\(columns[start])/\(window.kind == .session ? columns[start + 1].description : "-")]"
            )
        }
        return SQLRow(columns: row.columns, values: values)
    }
}

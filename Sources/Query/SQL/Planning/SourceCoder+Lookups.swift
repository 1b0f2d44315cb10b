internal import ApusPrimitives

extension SourceCoder {
    /// A query with more keys scans its table.
    private static let mostKeys = 1000

    /// Whether queries are certain to leave the record out. What needs a registry is not checked.
    package func rejects(_ record: SQLRecord) -> Bool {
        var row = Row()
        do { return try !read(record, nil, into: &row).hasKey } catch {
            return (error as? Failure)?.endsQuery == false
        }
    }

    /// The encoded keys of all rows of a query's first source that can meet the conditions, if they are certain.
    func keys(allowedBy conditions: [Expression]) -> [Bytes]? {
        // Other producers can spell the same text in many ways.
        let isOwnText = source.isDerived && [.json, .delimited].contains(source.keyFormat.kind)
        guard source.window == nil, source.keyFormat.kind == .kafka || isOwnText else { return nil }
        var rows: [Row] = [[]]
        for column in 0..<keyCount {
            let lists = conditions.compactMap { literals(for: column, allowedBy: $0) }
            guard let values = lists.min(by: { $0.count < $1.count }),
                rows.count * values.count <= Self.mostKeys
            else { return nil }
            rows = rows.flatMap { row in values.map { row + [$0] } }
        }
        let keys = rows.compactMap { try? key(of: $0, Encoders()) }
        var seen: Set<Bytes> = []
        return keys.count == rows.count ? keys.filter { seen.insert($0).inserted } : nil
    }

    private func literals(for column: Int, allowedBy condition: Expression) -> [SQLValue]? {
        var others = condition.operands
        if condition.kind == .or {
            let lists = others.compactMap { literals(for: column, allowedBy: $0) }
            return lists.count == others.count ? lists.flatMap { $0 } : nil
        }
        let index = others.firstIndex {
            if case .declared(0, column, _) = $0.kind { true } else { false }
        }
        guard let index,
            condition.kind == .comparison(.equal) || condition.kind == .isIn && index == 0
        else { return nil }
        others.remove(at: index)
        let values = others.compactMap(\.literal).filter {
            Self.hasOneEncoding($0, as: source.columns[column].field.type)
        }
        return values.count == others.count ? values : nil
    }

    private static func hasOneEncoding(_ value: SQLValue, as type: SQLType) -> Bool {
        switch (value, type) {
        // Any bytes that are not UTF-8 are read as this character.
        case (.string(let text), .string): !text.unicodeScalars.contains("\u{FFFD}")
        case (.integer, .int), (.integer, .bigint), (.boolean, .boolean), (.bytes, .bytes): true
        default: false
        }
    }
}

internal import ApusPrimitives

/// Fills a row's slots from the rows of a subquery.
struct SubqueryReader {
    private let fields: [Field]
    /// The columns of the last row, and the index of each field among them.
    private var columns: [String] = []
    private var indexes: [Int?]
    private var foundSlots: Set<Int> = []
    private var rowCount: Int64 = 0

    init(_ fields: [Field]) {
        self.fields = fields
        indexes = fields.map { _ in nil }
    }

    /// Returns where the row stands. Its number serves as its offset.
    mutating func read(_ result: SQLRow, into row: inout Row) -> RecordOrigin {
        if !result.columns.elementsEqual(columns, by: { $0.exact == $1.exact }) {
            locate(in: result.columns)
        }
        for (field, index) in zip(fields, indexes) {
            row[field.slot] =
                field.kind == .all
                ? .object(zip(columns, result.values).map(SQLMember.init))
                : index.map { result.values[$0] } ?? .null
        }
        rowCount += 1
        return RecordOrigin(offset: rowCount)
    }

    private mutating func locate(in columns: [String]) {
        self.columns = columns
        indexes = fields.map { field in
            if case .declared(let index) = field.kind {
                index
            } else {
                field.kind.name?.index(in: columns)
            }
        }
        for (field, index) in zip(fields, indexes) where index != nil {
            foundSlots.insert(field.slot)
        }
    }

    func hasFound(_ slot: Int) -> Bool { foundSlots.contains(slot) }

    /// Whether one of the slots is its own, and either a row had that column or there was no row.
    func mayHave(_ slots: [Int]) -> Bool {
        fields.contains {
            slots.contains($0.slot) && (rowCount == 0 || foundSlots.contains($0.slot))
        }
    }

    /// The names that only subqueries were asked for and that none of their rows had, with the names that one had.
    static func unknownNames(in readers: [SubqueryReader?], _ plan: Plan) -> [(
        Name, TextPlace, [String]
    )] {
        let all = readers.compactMap(\.self)
        let ownSlots = Set(all.flatMap { $0.fields.map(\.slot) })
        var unknown = plan.mentions.filter { mention in
            !mention.name.mayMeanPresent && ownSlots.isSuperset(of: mention.slots)
                && !all.contains { $0.mayHave(mention.slots) }
        }.map { ($0.name, $0.place, all.flatMap(\.columns)) }
        for case (let source, let reader?) in zip(plan.sources, readers) {
            // A declared source has slots for its place, whether or not they are read.
            if case .declared? = reader.fields.first?.kind { continue }
            for field in reader.fields where !reader.mayHave([field.slot]) {
                if case .member = field.kind { continue }
                if let name = field.kind.name {
                    unknown.append((name, source.written.place, reader.columns))
                }
            }
        }
        return unknown
    }
}

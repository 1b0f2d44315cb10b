internal import ApusPrimitives

/// Takes the records of a query's sources, and makes its rows. It performs no I/O.
///
/// The held sources come first, each to its end, and then the streamed one. Rows gather in `results`
/// until the caller takes them.
struct Pipeline {
    let evaluation: Evaluation
    let plan: Plan
    let isStopped: () -> Bool
    var readers: [RecordReader]
    /// At the indexes of the sources that are subqueries.
    var subqueryReaders: [SubqueryReader?]
    var row: Row
    /// Of the source that is being read, if it is a table.
    private var table = NewestRecords()
    var joinIndexes: [JoinIndex]
    /// Kept from row to row, so that a lookup allocates nothing.
    var joinKey: [SQLValue] = []
    /// It numbers the rows of functions, as offsets number records.
    var generatedCount: Int64 = 0
    var groups: Groups?
    var groupingSets: GroupingSets?
    var windowRows: WindowRows?
    private var decoded = Row()
    var schemas: (any SQLSchemas)?
    var results: ResultRows

    /// - Parameter isStopped: is asked now and then, because one record can join very many.
    init(_ plan: Plan, _ memory: MemoryBudget, isStopped: @escaping () -> Bool) throws(SQLError) {
        let evaluation = Evaluation(plan, memory)
        (self.evaluation, self.plan, self.isStopped) = (evaluation, plan, isStopped)
        readers = plan.sources.map(RecordReader.init)
        subqueryReaders = plan.sources.map {
            $0.written.query == nil ? nil : SubqueryReader($0.fields)
        }
        row = Row(repeating: .null, count: plan.slotCount)
        joinIndexes = plan.joins.map { JoinIndex(plan.sources[$0.source].fields, plan.rules) }
        groups = try plan.grouping.map { grouping throws(SQLError) in
            try Groups(grouping, evaluation)
        }
        results = ResultRows(evaluation)
        try beginHeldRows()
    }

    /// Call it for each record or row. Throws if the query is stopped. It asks each time, because one row can be costly.
    mutating func step() throws {
        if isStopped() { throw CancellationError() }
    }

    // MARK: Records

    /// - Throws: `SQLSchemaNeeded`, before the record has any effect.
    mutating func add(_ record: SQLRecord, of source: Int) throws {
        if plan.sources[source].scan.isDeclared { return try add(declared: record, of: source) }
        guard admits(hasKey: record.key != nil, hasValue: record.value != nil, of: source) else {
            return
        }
        readers[source].read(record, into: &row, evaluation.troubles)
        try takeRow(of: source, key: record.key, hasValue: record.value != nil, from: record.origin)
    }

    /// A record that does not fit its declaration ends the query, or else is left out as a whole.
    private mutating func add(declared record: SQLRecord, of source: Int) throws {
        guard let coder = plan.sources[source].coder else { return }
        decoded.removeAll(keepingCapacity: true)
        let hasKey: Bool
        let hasValue: Bool
        do { (hasKey, hasValue) = try coder.read(record, schemas, into: &decoded) } catch
            where error is Failure || error is SQLSchemaMismatch
        {
            if plan.rules.isStrict, !coder.source.skipsSchemaErrors {
                throw SQLError(
                    "\(record.origin.description(in: coder.source.topic)) does not fit \(coder.source.title) (\(error)); "
                        + "correct the declaration, or add SKIP_SCHEMA_ERRORS = TRUE to it to leave such records out",
                    at: plan.sources[source].written.place, .invalidData)
            }
            return readers[source].noteUnreadable(
                record, because: "\(error)", evaluation.troubles)
        }
        guard admits(hasKey: hasKey, hasValue: hasValue, of: source) else { return }
        for (slot, value) in zip(readers[source].slots, decoded) { row[slot] = value }
        plan.rowWork.beginRow()
        results.hasValue = hasValue || plan.sources[source].written.isTable
        if source == 0,
            plan.keyFilters.contains(where: { (try? $0.evaluate(row).isTrue()) == false })
        {
            return
        }
        let key = plan.sources[source].written.isTable ? coder.identity(of: decoded) : nil
        try takeRow(of: source, key: key, hasValue: hasValue, from: record.origin)
    }

    private func admits(hasKey: Bool, hasValue: Bool, of source: Int) -> Bool {
        if plan.sources[source].written.isTable {
            if hasKey { return true }
            evaluation.troubles.note(.keyless(topic: readers[source].topic)) {
                [topic = readers[source].topic] in
                "TABLE(\(topic)) leaves out \($0.counted("record")) without a key"
            }
            return false
        }
        if hasValue || source == 0 && !plan.dropsTombstones { return true }
        let advice = plan.sources[source].scan.isDeclared ? "" : "; ROWVALUE IS NULL finds them"
        evaluation.troubles.note(.tombstones) {
            "the query leaves out \($0.counted("record")) without a value\(advice)"
        }
        return false
    }

    private mutating func takeRow(
        of source: Int, key: Bytes?, hasValue: Bool, from origin: RecordOrigin
    ) throws {
        guard plan.sources[source].written.isTable, let key else {
            return try takeRow(of: source, from: origin)
        }
        let values = hasValue ? readers[source].slots.map { row[$0] } : nil
        try evaluation.hold(table.put(values, for: key, from: origin), for: "the keys of TABLE(…)")
    }

    /// Ends a source. If it is a table, give each of the entries that this returns to `add`.
    mutating func endSource() throws(SQLError) -> [(origin: RecordOrigin, values: [SQLValue]?)] {
        let table = exchange(&table, with: NewestRecords())
        try evaluation.hold(-table.weight, for: "")
        return table.entries
    }

    mutating func add(entry: (origin: RecordOrigin, values: [SQLValue]?), of source: Int) throws {
        guard let values = entry.values else { return }
        for (slot, value) in zip(readers[source].slots, values) { row[slot] = value }
        try takeRow(of: source, from: entry.origin)
    }

    mutating func add(_ result: SQLRow, ofSubquery source: Int) throws {
        guard let origin = subqueryReaders[source]?.read(result, into: &row) else { return }
        results.hasValue = true
        try takeRow(of: source, from: origin)
    }

    /// For a query without FROM.
    mutating func addEmptyRow() throws { try filter(from: RecordOrigin()) }

    /// - Parameter isAccepted: whether a batch has found that it satisfies its source's filters. Without a join,
    ///   that is the query's filter.
    mutating func takeRow(of source: Int, from origin: RecordOrigin, isAccepted: Bool = false)
        throws
    {
        evaluation.current = (source, origin)
        plan.rowWork.beginRow()
        if isAccepted, plan.joins.isEmpty { return try accept(from: origin) }
        guard try isAccepted || evaluation.holds(all: plan.sources[source].filters, row) else {
            return
        }
        if source == plan.streamedSource { return try join(0, from: origin) }
        try hold(rowOf: source)
    }

    /// Call it when a source has been read. Throws if it has a name that was taken for another source's.
    func requireAbsences(in source: Int) throws(SQLError) {
        for absence in plan.absences where absence.source == source {
            guard
                subqueryReaders[source]?.hasFound(absence.slot)
                    ?? readers[source].hasFound(absence.slot)
            else { continue }
            if absence.isAlias {
                throw SQLError(
                    "\(absence.name.text) is both an alias and a column of the records; choose another alias",
                    at: plan.sources[source].written.place)
            }
            throw .presumedWrongly(absence.name, in: plan.sources[source].written)
        }
    }

    // MARK: Stages

    mutating func filter(from origin: RecordOrigin) throws {
        if let filter = plan.filter, try !evaluation.holds(filter, row) { return }
        try accept(from: origin)
    }

    /// The row satisfies the filter.
    mutating func accept(from origin: RecordOrigin) throws {
        if try holdBack(from: origin) { return }
        if groups == nil { return plan.explosions.isEmpty ? try results.add(row) : try explode() }
        try groups?.add(row, from: origin)
        guard plan.follows else { return }
        for group in groups?.changed ?? [] { try emit(group) }
    }

    mutating func explode() throws {
        guard results.hasValue else { return }
        evaluation.beginRow()
        let arrays = try plan.explosions.map { explosion throws(SQLError) -> [SQLValue] in
            let value = try evaluation.value(explosion.array, row)
            if case .array(let elements) = value { return elements }
            if !value.isNull {
                try evaluation.note(.expected("an array", value), at: explosion.array.place)
            }
            return []
        }
        var exploded = row
        try plan.explode(arrays, in: &exploded) { row in
            try step()
            try results.add(row)
        }
    }

    // MARK: The end

    /// Call it after the last record. Returns the groups to `emit`.
    mutating func endInput() throws -> Range<Int> {
        evaluation.current = nil
        if let held = try endHeldRows() { return held }
        return 0..<(plan.follows ? 0 : groups?.count ?? 0)
    }

    mutating func emit(_ group: Int) throws {
        plan.resultWork.beginRow()
        if try emitHeldRow(group) { return }
        if let row = try groups?.row(of: group) { try results.add(row) }
    }

    /// What has been passed over since the last call, in sentences.
    ///
    /// - Parameter isAtEnd: before that, a few records are too few to say that a name is unknown.
    func takeWarnings(isAtEnd: Bool) -> [String] {
        let least = isAtEnd ? 1 : 10
        let subqueries = subqueryReaders.compactMap(\.self)
        for (name, place, known) in SubqueryReader.unknownNames(in: subqueryReaders, plan) {
            noteUnknown(name, at: place, "no row of the subquery", among: known)
        }
        for mention in plan.mentions where !mention.name.mayMeanPresent {
            if subqueries.contains(where: { $0.mayHave(mention.slots) }) { continue }
            let asked = readers.filter { $0.slots.contains(where: mention.slots.contains) }
            guard asked.contains(where: { $0.recordCount >= least }),
                !asked.contains(where: { mention.slots.contains(where: $0.hasFound) })
            else { continue }
            let subject =
                "no record that was read of \(asked.map(\.topic).joined(separator: " or "))"
            noteUnknown(
                mention.name, at: mention.place, subject,
                among: asked.flatMap(\.sampledNames).sortedTexts)
        }
        for member in plan.innerMembers where isAtEnd || readers.first?.recordCount ?? 1 >= least {
            if let names = member.namesInstead {
                noteUnknown(
                    member.name, at: member.place, "no struct that it was asked of", among: names)
            }
        }
        return evaluation.troubles.takeNew()
    }

    private func noteUnknown(
        _ name: Name, at place: TextPlace, _ subject: String, among known: [String]
    ) {
        let key = Troubles.Key.unknownName(place, name)
        if evaluation.troubles.has(key) { return }
        let text = name.text.text
        var hint = name.hint(amongColumns: known)
        if text.hint(among: known).isEmpty, plan.aliases.contains(exactly: text) {
            hint = "; an alias is known only in GROUP BY, HAVING and ORDER BY"
        }
        if hint.isEmpty, !known.isEmpty {
            hint = "; there are \(known.prefix(12).joined(separator: ", "))"
        }
        hint += plan.sources.map(\.written).adviceOnOuterColumn(name)
        evaluation.troubles.note(key) { [hint] _ in "\(place): \(subject) has \(text)\(hint)" }
    }
}

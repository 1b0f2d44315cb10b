internal import ApusPrimitives

/// Joins, and the sources that compute their rows.
extension Pipeline {
    // MARK: Functions

    /// The rows of a source's function, for the sources before it as `row` has them.
    func generatedRows(of source: Int) throws(SQLError) -> GeneratedRows {
        guard let function = plan.sources[source].written.function else { return GeneratedRows() }
        let values = try arguments(of: source)
        do throws(Failure) { return try GeneratedRows(function, values) } catch {
            try evaluation.note(error, at: plan.sources[source].written.place)
            return GeneratedRows()
        }
    }

    private func arguments(of source: Int) throws(SQLError) -> [SQLValue] {
        evaluation.beginRow()
        plan.rowWork.beginRow()
        return try plan.sources[source].arguments.map { argument throws(SQLError) in
            try evaluation.value(argument, row)
        }
    }

    mutating func add(generated values: [SQLValue], of source: Int) throws {
        fill(source, with: values)
        results.hasValue = true
        generatedCount += 1
        try takeRow(of: source, from: RecordOrigin(offset: generatedCount))
    }

    private mutating func fill(_ source: Int, with values: [SQLValue]) {
        for field in plan.sources[source].fields {
            if case .declared(let index) = field.kind {
                row[field.slot] = values[index]
            } else if field.kind == .all, let function = plan.sources[source].written.function {
                row[field.slot] = .object(
                    zip(function.columns, values).map { SQLMember($0.text.text, $1) })
            }
        }
    }

    // MARK: Held sources

    /// Keeps the source's part of `row` for its join.
    mutating func hold(rowOf source: Int) throws(SQLError) {
        guard let index = plan.joins.firstIndex(where: { $0.source == source }) else { return }
        let hasKey = try evaluation.fill(&joinKey, with: plan.joins[index].keys, row)
        guard hasKey || plan.joins[index].isRight else { return }
        guard !joinIndexes[index].isFull else {
            throw SQLError("a join may hold at most a billion rows", at: plan.place, .memoryLimit)
        }
        let (growth, mismatch) = joinIndexes[index].add(row, for: hasKey ? joinKey : nil)
        if mismatch != nil { try evaluation.refuse(mismatch) { plan.joins[index].keys[$0].place } }
        try evaluation.hold(growth, for: "the held side of a join")
    }

    /// The rows that a RIGHT or FULL JOIN still owes. Ask for each join in turn, after the streamed source.
    func unmatchedRows(of join: Int) -> [Int] {
        plan.joins[join].isRight ? joinIndexes[join].unmatched : []
    }

    mutating func add(unmatched number: Int, of index: Int) throws {
        evaluation.current = nil
        results.hasValue = true
        plan.rowWork.beginRow()
        for slot in row.indices { row[slot] = .null }
        joinIndexes[index].load(number, into: &row)
        try join(index + 1, from: RecordOrigin())
    }

    // MARK: Joining

    mutating func join(_ index: Int, from origin: RecordOrigin) throws {
        guard index < plan.joins.count else { return try filter(from: origin) }
        let hasMatch =
            plan.joins[index].isLateral
            ? try joinLateral(index, from: origin) : try joinHeld(index, from: origin)
        guard plan.joins[index].isLeft, !hasMatch else { return }
        for slot in readers[plan.joins[index].source].slots { row[slot] = .null }
        try goOn(after: index, from: origin)
    }

    private mutating func goOn(after index: Int, from origin: RecordOrigin) throws {
        guard try evaluation.holds(all: plan.joins[index].filters, row) else { return }
        try join(index + 1, from: origin)
    }

    /// Returns whether a row has matched.
    private mutating func joinHeld(_ index: Int, from origin: RecordOrigin) throws -> Bool {
        guard try evaluation.fill(&joinKey, with: plan.joins[index].probes, row) else {
            return false
        }
        var next = joinIndexes[index].firstRow(of: joinKey)
        if next == nil, let mismatch = joinIndexes[index].types.check(joinKey) {
            try note(mismatch, at: plan.joins[index].probes[mismatch.index].place)
        }
        var hasMatch = false
        while let number = next, !results.isComplete {
            next = joinIndexes[index].row(after: number)
            joinIndexes[index].load(number, into: &row)
            guard try joinCandidate(index, from: origin) else { continue }
            joinIndexes[index].hasMatched[number] = true
            hasMatch = true
        }
        return hasMatch
    }

    /// Returns whether a row has matched.
    private mutating func joinLateral(_ index: Int, from origin: RecordOrigin) throws -> Bool {
        let source = plan.joins[index].source
        var hasMatch = false
        for values in try generatedRows(of: source) {
            if results.isComplete { break }
            fill(source, with: values)
            if try joinCandidate(index, from: origin) { hasMatch = true }
        }
        for result in try lateralRows(of: source) {
            if results.isComplete { break }
            _ = subqueryReaders[source]?.read(result, into: &row)
            if try joinCandidate(index, from: origin) { hasMatch = true }
        }
        return hasMatch
    }

    private func lateralRows(of source: Int) throws(SQLError) -> [SQLRow] {
        guard let lookUp = plan.sources[source].result?.lookUp else { return [] }
        let outer = try arguments(of: source)
        do throws(Failure) { return try lookUp(outer).rows } catch {
            throw SQLError(error.reason, at: plan.sources[source].written.place)
        }
    }

    /// Goes on with `row` if it satisfies the join's conditions. Returns whether it does.
    private mutating func joinCandidate(_ index: Int, from origin: RecordOrigin) throws -> Bool {
        try step()
        plan.rowWork.beginRow()
        guard try evaluation.holds(all: plan.joins[index].conditions, row) else { return false }
        try goOn(after: index, from: origin)
        return true
    }

    private func note(_ mismatch: KeyTypes.Mismatch, at place: TextPlace) throws(SQLError) {
        try evaluation.refuse(mismatch) { _ in place }
        evaluation.troubles.note(.mismatch(place)) {
            "\(place): \($0.counted("row")) could join nothing, because \(mismatch.value.sample) has another "
                + "type than \(mismatch.example.sample); use CAST on one of them"
        }
    }
}

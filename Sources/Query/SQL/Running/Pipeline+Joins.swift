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

    // MARK: Right sides

    /// Keeps the source's part of `row` for its join.
    mutating func hold(rowOf source: Int) throws(SQLError) {
        for (name, slot) in plan.joins[source - 1].presumed where !row[slot].isNull {
            throw .presumedWrongly(name, in: plan.sources[source].written)
        }
        var key: [SQLValue] = []
        let hasKey = try fill(&key, with: plan.joins[source - 1].keys)
        guard hasKey || plan.joins[source - 1].isRight else { return }
        let growth = joinIndexes[source - 1].add(
            readers[source].slots.map { row[$0] }, for: hasKey ? key : nil)
        try evaluation.hold(growth, for: "the right side of a join")
    }

    /// Returns false if the key has a null. A date becomes its midnight, so that it meets a timestamp.
    private func fill(_ key: inout [SQLValue], with clauses: [Clause]) throws(SQLError) -> Bool {
        guard try evaluation.fill(&key, with: clauses, row) else { return false }
        for index in key.indices {
            if case .date = key[index], let time = try? key[index].instant() {
                key[index] = .timestamp(time)
            }
        }
        return true
    }

    /// The rows that a RIGHT or FULL JOIN still owes. Ask for each join in turn, after the first source.
    func unmatchedRows(of join: Int) -> [[SQLValue]] {
        plan.joins[join].isRight ? joinIndexes[join].unmatched : []
    }

    mutating func add(unmatched values: [SQLValue], of index: Int) throws {
        evaluation.current = nil
        results.hasValue = true
        plan.rowWork.beginRow()
        for slot in row.indices { row[slot] = .null }
        for (slot, value) in zip(readers[index + 1].slots, values) { row[slot] = value }
        try join(index + 1, from: RecordOrigin())
    }

    // MARK: Joining

    mutating func join(_ index: Int, from origin: RecordOrigin) throws {
        guard index < plan.joins.count else { return try filter(from: origin) }
        for condition in plan.joins[index].guards {
            guard try evaluation.holds(condition, row) else { return }
        }
        let hasMatch =
            plan.joins[index].isLateral
            ? try joinLateral(index, from: origin) : try joinHeld(index, from: origin)
        guard plan.joins[index].isLeft, !hasMatch else { return }
        for slot in readers[index + 1].slots { row[slot] = .null }
        try join(index + 1, from: origin)
    }

    /// Returns whether a row has matched.
    private mutating func joinHeld(_ index: Int, from origin: RecordOrigin) throws -> Bool {
        var key: [SQLValue] = []
        guard try fill(&key, with: plan.joins[index].probes) else { return false }
        let slots = readers[index + 1].slots
        let candidates = joinIndexes[index].numbers(for: key)
        if candidates.isEmpty { noteMismatch(of: key, in: index) }
        var hasMatch = false
        for number in candidates {
            if results.isComplete { break }
            for (slot, value) in zip(slots, joinIndexes[index].rows[number]) { row[slot] = value }
            guard try joinCandidate(index, from: origin) else { continue }
            joinIndexes[index].hasMatched[number] = true
            hasMatch = true
        }
        return hasMatch
    }

    /// Returns whether a row has matched.
    private mutating func joinLateral(_ index: Int, from origin: RecordOrigin) throws -> Bool {
        let source = index + 1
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
        for condition in plan.joins[index].conditions {
            guard try evaluation.holds(condition, row) else { return false }
        }
        try join(index + 1, from: origin)
        return true
    }

    private func noteMismatch(of key: [SQLValue], in join: Int) {
        guard let (index, example) = joinIndexes[join].mismatch(in: key) else { return }
        let place = plan.joins[join].probes[index].place
        evaluation.troubles.note(.mismatch(place)) {
            "\(place): \($0.counted("row")) could join nothing, because \(key[index].sample) has another "
                + "type than \(example.sample); use CAST on one of them"
        }
    }
}

internal import ApusPrimitives

/// What the stages of one running query share.
final class Evaluation {
    let plan: Plan
    let troubles = Troubles()
    private var memory: MemoryBudget
    /// The record that is being worked on, for messages; nil once all are read.
    var current: (source: Int, origin: RecordOrigin)?

    /// What the values of the row that is being made take together.
    private var rowBytes = 0

    init(_ plan: Plan, _ memory: MemoryBudget) {
        (self.plan, self.memory) = (plan, memory)
        plan.partFailures.note = { [weak self] in try? self?.note($0, at: $1) }
    }

    /// Fewer than no bytes give memory back.
    func hold(_ bytes: Int, for what: StaticString) throws(SQLError) {
        try memory.take(bytes, for: what, at: plan.place)
    }

    /// The values that follow are held together, and those before them no longer.
    func beginRow() { rowBytes = 0 }

    /// Null if the expression fails.
    func value(_ clause: Clause, _ row: Row) throws(SQLError) -> SQLValue {
        let value: SQLValue
        do throws(Failure) { value = try clause.evaluate(row) } catch {
            try note(error, at: clause.place)
            return .null
        }
        rowBytes += value.weight
        if rowBytes > memory.limit { try hold(rowBytes, for: "one row") }
        return value
    }

    /// False if the expression fails.
    func holds(_ clause: Clause, _ row: Row) throws(SQLError) -> Bool {
        do throws(Failure) { return try clause.evaluate(row).isTrue() } catch {
            try note(error, at: clause.place)
            return false
        }
    }

    /// Sets `key` to the clauses' values. Returns false if one of them is null.
    func fill(_ key: inout [SQLValue], with clauses: [Clause], _ row: Row) throws(SQLError) -> Bool
    {
        beginRow()
        key.removeAll(keepingCapacity: true)
        for clause in clauses {
            key.append(try value(clause, row))
            if key[key.count - 1].isNull { return false }
        }
        return true
    }

    func note(_ failure: Failure, at place: TextPlace) throws(SQLError) {
        if failure.endsQuery { throw SQLError(failure.reason, at: place) }
        if troubles.countAgain(.failure(place)) { return }
        let record = current.map {
            ", first at \($0.origin.description(in: plan.sources[$0.source].scan.topic))"
        }
        troubles.note(.failure(place)) { count in
            "\(place): the expression failed for \(count.counted("row"))\(record ?? ""): \(failure.reason)"
        }
    }
}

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
    /// Of a subquery: the query that it runs for, whose memory it draws on.
    var enclosing: Evaluation?
    /// What it holds of that memory.
    private(set) var borrowed = 0
    /// Whether the query that reads its rows needs no more of them.
    var isAbandoned = false

    init(_ plan: Plan, _ memory: MemoryBudget) {
        (self.plan, self.memory) = (plan, memory)
        plan.partFailures.note = { [weak self] in try? self?.note($0, at: $1) }
        plan.partFailures.noteSurprise = { [troubles] surprise, value, place in
            if troubles.countAgain(.surprise(surprise, place)) { return }
            troubles.note(.surprise(surprise, place)) { [example = value.sample] in
                "\(place): \(surprise.sentence(count: $0, example: example))"
            }
        }
    }

    /// Fewer than no bytes give memory back.
    func hold(_ bytes: Int, for what: StaticString) throws(SQLError) {
        guard let enclosing else { return try memory.take(bytes, for: what, at: plan.place) }
        borrowed += bytes
        try enclosing.hold(bytes, for: what)
    }

    /// Gives back all that a subquery has held.
    func releaseBorrowed() throws(SQLError) { try hold(-borrowed, for: "") }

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
        let record = current.map { source, origin in
            let topic = plan.sources[source].scan.topic
            return plan.sources[source].written.isStored
                ? ", first at \(origin.description(in: topic))"
                : ", first at row \(origin.offset) of \(topic)"
        }
        troubles.note(.failure(place)) { count in
            "\(place): the expression failed for \(count.counted("row"))\(record ?? ""): \(failure.reason)"
        }
    }
}

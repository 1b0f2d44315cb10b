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
        plan.partFailures.note = { [weak self] in self?.count($0, at: $1) }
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

    /// In ksqlDB's dialect, it is null if the expression fails.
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

    /// In ksqlDB's dialect, it is false if the expression fails.
    func holds(_ clause: Clause, _ row: Row) throws(SQLError) -> Bool {
        do throws(Failure) { return try clause.evaluate(row).isTrue() } catch {
            try note(error, at: clause.place)
            return false
        }
    }

    func holds(all conditions: [Clause], _ row: Row) throws(SQLError) -> Bool {
        for index in conditions.indices where try !holds(conditions[index], row) { return false }
        return true
    }

    /// Sets `key` to the clauses' values. Unless it `takesNulls`, it stops at a null and returns false.
    func fill(_ key: inout [SQLValue], with clauses: [Clause], _ row: Row, takesNulls: Bool = false)
        throws(SQLError) -> Bool
    {
        beginRow()
        key.removeAll(keepingCapacity: true)
        for index in clauses.indices {
            key.append(try value(clauses[index], row))
            if !takesNulls, key[index].isNull { return false }
        }
        return true
    }

    /// It ends the query, or in ksqlDB's dialect becomes a warning.
    func note(_ failure: Failure, at place: TextPlace) throws(SQLError) {
        if failure.endsQuery { throw SQLError(failure.reason, at: place) }
        guard plan.rules.isStrict else { return count(failure, at: place) }
        let record = currentRecord.map { "at \($0): " } ?? ""
        throw SQLError(record + failure.reason, at: place, .invalidData)
    }

    /// Ends a query in PostgreSQL's dialect if there is a mismatch. ksqlDB's keeps such keys apart.
    func refuse(_ mismatch: KeyTypes.Mismatch?, at place: (Int) -> TextPlace) throws(SQLError) {
        guard let mismatch, plan.rules.isStrict else { return }
        try note(mismatch.failure, at: place(mismatch.index))
    }

    /// As `refuse`, with a warning in ksqlDB's dialect.
    func noteSortedApart(_ mismatch: KeyTypes.Mismatch, at place: TextPlace) throws(SQLError) {
        try refuse(mismatch) { _ in place }
        troubles.note(.mismatch(place)) {
            "\(place): ORDER BY sorts \($0.counted("row")) apart, because \(mismatch.value.sample) has "
                + "another type than \(mismatch.example.sample); use CAST"
        }
    }

    private func count(_ failure: Failure, at place: TextPlace) {
        if troubles.countAgain(.failure(place)) { return }
        let record = currentRecord.map { ", first at \($0)" } ?? ""
        troubles.note(.failure(place)) { count in
            "\(place): the expression failed for \(count.counted("row"))\(record): \(failure.reason)"
        }
    }

    private var currentRecord: String? {
        guard let (source, origin) = current else { return nil }
        let (topic, written) = (plan.sources[source].scan.topic, plan.sources[source].written)
        if written.isHidden { return nil }
        return written.isStored ? origin.description(in: topic) : "row \(origin.offset) of \(topic)"
    }
}

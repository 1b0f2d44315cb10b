/// What all instances keep beside the program's state. It follows from the log alone, and is part of each snapshot, so the
/// names of its fields are stored.
struct Ledger: Sendable, Codable {
    /// The writer of the first batch, or of the last `restart`. It is 0 for an empty log.
    var history: UInt64 = 0
    /// The offset after the last record that was applied.
    var position: Int64 = 0
    /// Of that record's value. A reader goes on only if the log still has the same record there.
    var anchor: Digest?
    /// That record's time, by the broker's clock.
    var time: Int64 = 0
    var writers = Writers()
    var results = RememberedResults()
    var leases = Leases()
    var snapshots = SnapshotSchedule()

    /// False if it is certain that the log which led to `earlier` has not led on to this.
    func continues(_ earlier: Ledger) -> Bool {
        earlier.history == 0 || (history == earlier.history && writers.continues(earlier.writers))
    }
}

/// The last batch of each writer, so that one that is sent again is not applied again.
///
/// Bound: `limit` writers. A forgotten one may go on with a batch that it has sent after it was forgotten.
struct Writers: Sendable, Codable {
    private struct Last: Codable {
        let sequence: Int64
        let offset: Int64
    }

    static let limit = 1000

    private var last: [UInt64: Last] = [:]
    private var forgottenBefore: Int64 = 0

    /// False only if it is certain that the batch has not been applied, and that no later one of its writer has.
    func mayHaveApplied(_ batch: CommandBatch) -> Bool {
        last[batch.writer].map { batch.sequence <= $0.sequence } ?? (batch.seen < forgottenBefore)
    }

    func continues(_ earlier: Writers) -> Bool {
        earlier.last.allSatisfy { writer, old in
            guard let new = last[writer] else { return old.offset < forgottenBefore }
            return new.sequence > old.sequence
                || (new.sequence == old.sequence && new.offset == old.offset)
        }
    }

    mutating func note(_ batch: CommandBatch, at offset: Int64) {
        last[batch.writer] = Last(sequence: batch.sequence, offset: offset)
        guard last.count > Self.limit else { return }
        forget(before: last.values.map(\.offset).sorted()[Self.limit / 2])
    }

    mutating func forget(before offset: Int64) {
        forgottenBefore = offset
        last = last.filter { $0.value.offset >= offset }
    }
}

/// The results of the commands that had an id.
///
/// Bound: a quarter more ids than a batch's limit, and 32 MiB. The oldest by their own times are forgotten first.
struct RememberedResults: Sendable, Codable {
    private struct Kept: Codable {
        let time: Int64
        let result: [UInt8]
    }

    private static let keptBytes = 24 << 20
    private static let byteLimit = 32 << 20

    private var kept: [Name: Kept] = [:]
    private var bytes = 0
    private var forgottenUpTo: Int64?

    subscript(id: Entry.Identity) -> [UInt8]? { kept[id.name]?.result }

    func mayHaveForgotten(_ id: Entry.Identity) -> Bool {
        forgottenUpTo.map { id.time <= $0 } ?? false
    }

    mutating func remember(_ result: [UInt8], for id: Entry.Identity, limit: Int64) {
        kept[id.name] = Kept(time: id.time, result: result)
        bytes += Self.size(id.name, result)
        let limit = Int(min(max(limit, 1), 1 << 30))
        guard kept.count > limit + limit / 4 || bytes > Self.byteLimit else { return }
        // Ids of one millisecond go together, so the order among them decides nothing.
        let newestFirst = kept.map { ($1.time, Self.size($0, $1.result)) }.sorted { $0.0 > $1.0 }
        var total = 0
        for (index, (time, size)) in newestFirst.enumerated() {
            total += size
            guard index >= limit || total > Self.keptBytes else { continue }
            kept = kept.filter { $0.value.time > time }
            forgottenUpTo = time
            break
        }
        bytes = kept.reduce(0) { $0 + Self.size($1.key, $1.value.result) }
    }

    private static func size(_ name: Name, _ result: [UInt8]) -> Int {
        32 + name.size + result.count
    }
}

/// Who has each lease. No clock decides that: a rival that has seen no renewal for long enough names the revision that it replaces.
///
/// Bound: `limit` leases.
struct Leases: Sendable, Codable {
    struct Grant: Sendable, Codable {
        let token: UInt64
        let number: Int64
        let milliseconds: Int64
        /// The offset of the last claim.
        let revision: Int64
    }

    static let limit = 10_000

    private var grants: [Name: Grant] = [:]
    private var lastNumber: Int64 = 0

    subscript(name: Name) -> Grant? { grants[name] }
    var isFull: Bool { grants.count >= Self.limit }

    /// Returns the fencing number; nil if another token has the lease.
    ///
    /// A number is at least the broker's time, so that numbers keep rising after a restore has taken the last ones.
    mutating func claim(
        _ name: Name, token: UInt64, milliseconds: Int64, replacing: Int64?, offset: Int64,
        time: Int64
    ) -> Int64? {
        let old = grants[name]
        if let old, old.token != token, old.revision != replacing { return nil }
        var number = old?.number ?? 0
        if old?.token != token {
            number = max(lastNumber + 1, min(time, 1 << 53))
            lastNumber = number
        }
        grants[name] = Grant(
            token: token, number: number, milliseconds: milliseconds, revision: offset)
        return number
    }

    mutating func release(_ name: Name, token: UInt64) {
        if grants[name]?.token == token { grants[name] = nil }
    }

    mutating func releaseAll() { grants = [:] }
}

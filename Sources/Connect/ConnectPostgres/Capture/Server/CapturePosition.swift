internal import ApusConnectData
internal import ApusJSONText

/// Positions in PostgreSQL's log, which it writes as `16/B374D848`.
enum CaptureLSN {
    static func parse(_ text: some StringProtocol) -> Int64? {
        let halves = text.split(separator: "/").map { UInt32($0, radix: 16) }
        guard halves.count == 2, let high = halves[0], let low = halves[1], high < 1 << 31 else {
            return nil
        }
        return Int64(high) << 32 | Int64(low)
    }

    static func text(_ lsn: Int64) -> String {
        [lsn >> 32, lsn & 0xffff_ffff].map { String($0, radix: 16, uppercase: true) }.joined(
            separator: "/")
    }
}

/// How far capture has come, and in which database. It is committed with the records before it.
///
/// The positions of single changes are neither unique nor in order. The server sends a transaction again whole and in
/// the same order, so changes are counted instead. An operator need give only `lsn`.
struct CapturePosition {
    /// Every transaction that commits before it is done.
    var lsn: Int64
    /// The end of the last whole transaction, for `source.sequence`.
    var lastCommit: Int64?
    /// The transaction after `lsn`, if a part of it is done: where it commits, and how many changes, filtered or not.
    var partial: (commit: Int64, changes: Int64)?
    /// The identifier that the cluster got when it was created, which its standbys and backups share.
    var system: String?
    var timeline: Int64?
    /// The publication's object ID.
    var publication: Int64?
    /// The tables that need no copy. If it is nil, none that is published needs one.
    var tables: CopiedTables?
    /// The `layout` of each captured table.
    var layouts: CopiedTables?
    var snapshots = RequestedSnapshots()

    init(lsn: Int64) { self.lsn = lsn }

    /// nil if there is none for the prefix.
    init?(_ offsets: SourceOffsets, prefix: String) throws {
        guard let offset = offsets[Self.partition(prefix)] else { return nil }
        func number(_ name: String) throws -> Int64? {
            guard let value = offset[name], !value.isNull else { return nil }
            guard let number = value.int64, number >= 0 else {
                throw ConnectError(
                    .settings, "the offset's \(name) must be a whole number from 0 on")
            }
            return number
        }
        guard let lsn = try number("lsn") else {
            throw ConnectError(
                .settings, "the offset needs lsn, a position in PostgreSQL's log as a number")
        }
        self.lsn = lsn
        lastCommit = try number("lsn_commit")
        if let changes = try number("changes"), changes > 0 {
            guard let commit = try number("changes_of") else {
                throw ConnectError(.settings, "an offset with changes needs changes_of")
            }
            partial = (commit, changes)
        }
        system = offset["system"]?.text
        timeline = try number("timeline")
        publication = try number("publication")
        tables = try offset["tables"]?.text.map(CopiedTables.init(parsing:))
        layouts = try offset["layouts"]?.text.map(CopiedTables.init(parsing:))
        snapshots = try offset["snapshots"].map(RequestedSnapshots.init) ?? RequestedSnapshots()
    }

    static func partition(_ prefix: String) -> JSONValue { ["server": .string(prefix)] }

    /// The partition that stands for a slot while the connector creates it. The first position replaces it.
    static func claim(of slot: String) -> JSONValue { ["slot": .string(slot)] }

    func offsets(prefix: String) -> SourceOffsets {
        var members = JSONMembers()
        let numbers: KeyValuePairs = [
            "lsn": lsn, "lsn_commit": lastCommit, "changes": partial?.changes,
            "changes_of": partial?.commit,
            "timeline": timeline, "publication": publication,
        ]
        for (name, number) in numbers { members[name] = number.map { .integer($0) } }
        members["system"] = system.map(JSONValue.string)
        members["tables"] = tables.map { .string($0.text) }
        members["layouts"] = layouts.map { .string($0.text) }
        members["snapshots"] = snapshots.json
        var offsets = SourceOffsets()
        offsets[Self.partition(prefix)] = .object(members)
        return offsets
    }
}

/// Tables by their object IDs, each with a number that stands for its entry in the publication.
///
/// A table that has left the publication and come back has another entry, and so is copied again.
struct CopiedTables {
    /// The number of a table that is known, and whose topic lacks its rows.
    static let uncopied = UInt32.max

    let entries: [UInt32: UInt32]
    /// It is in every commit, so it has only each pair's difference from the pair before.
    let text: String

    init(_ entries: [UInt32: UInt32] = [:]) {
        self.entries = entries
        let pairs = entries.sorted { $0.key < $1.key }.map { (Int64($0), Int64($1)) }
        text = zip([(0, 0)] + pairs, pairs).map { "\($1.0 - $0.0):\($1.1 - $0.1)" }.joined(
            separator: " ")
    }

    init(parsing text: String) throws {
        var entries: [UInt32: UInt32] = [:]
        var table: UInt32 = 0
        var entry: UInt32 = 0
        for pair in text.split(separator: " ") {
            let steps = pair.split(separator: ":").compactMap {
                Int64($0).map(UInt32.init(truncatingIfNeeded:))
            }
            guard steps.count == 2 else {
                throw ConnectError(
                    .settings, "the offset's tables are damaged; leave them as they were, or out")
            }
            table &+= steps[0]
            entry &+= steps[1]
            entries[table] = entry
        }
        self.init(entries)
    }
}

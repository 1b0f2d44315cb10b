internal import ApusConnectData
internal import ApusPrimitives

/// The settings of Debezium's `PostgresConnector`.
struct CaptureSettings: Sendable {
    enum SnapshotMode: String, CaseIterable {
        case initial, always, never, exported
        case noData = "no_data"
        case schemaOnly = "schema_only"
        case initialOnly = "initial_only"
        case whenNeeded = "when_needed"

        var copies: Bool { ![.never, .noData, .schemaOnly].contains(self) }
    }

    enum PublicationMode: String, CaseIterable {
        case filtered, disabled
        case allTables = "all_tables"
        case noTables = "no_tables"
    }

    /// The raw values are those of a record's `op`.
    enum Operation: String {
        case read = "r"
        case create = "c"
        case update = "u"
        case delete = "d"
        case truncate = "t"
    }

    private enum Truncations: String, CaseIterable {
        case skip, include
    }

    /// What the slot is worth after a gap.
    enum SlotFate {
        case missing, useless, useful
    }

    struct Heartbeat {
        let milliseconds: Int64
        let topic: String
        let statement: String?
    }

    let login: PostgresLogin
    let format: CaptureFormat
    let prefix: String
    let delimiter: String
    let slot: String
    let asksForFailover: Bool
    let publication: String
    let publicationMode: PublicationMode
    /// Whether tables may be added to a publication that somebody else has created.
    let altersAnyPublication: Bool
    let publishesViaRoot: Bool
    let snapshotMode: SnapshotMode
    let tables: CaptureFilter
    let columns: CaptureFilter
    /// The columns and the types whose fields have parameters about their source.
    let describedColumns: CapturePatterns
    let describedTypes: CapturePatterns
    let skipped: [Operation]
    /// Whether `skipped` is the user's choice, and not the default.
    let namesSkipped: Bool
    let writesTombstones: Bool
    let writesTransactions: Bool
    let writesContextHeaders: Bool
    let skipsUnchanged: Bool
    /// The least time between two stored positions that come with no change.
    let quietMilliseconds: Int64
    let heartbeat: Heartbeat?
    /// The table whose new rows are signals, as `SCHEMA.TABLE`.
    let signalTable: String?
    /// How many rows an incremental snapshot reads at a time.
    let chunkRows: Int
    /// Sentences about settings, for the status.
    let warnings: [String]
    private let schemas: CaptureFilter
    private let keys: [(tables: CapturePatterns, columns: [CapturePatterns])]

    init(_ settings: SettingsReader) {
        login = Self.login(settings.scoped("database."))
        format = CaptureFormat(settings)
        let prefixName = settings.spelling("topic.prefix", old: "database.server.name")
        prefix = settings.requiredText(prefixName, "What the topics' names begin with.")
        delimiter = settings.text("topic.delimiter", default: ".", "What joins a topic's parts.")
        for (name, text) in [(prefixName, prefix), ("topic.delimiter", delimiter)]
        where !text.utf16.allSatisfy(Self.fitsTopic) {
            settings.refuse(name, "it may have only letters, digits, '.', '_' and '-'")
        }
        slot =
            settings.optionalText("slot.name", "The replication slot; debezium by default.")
            ?? "debezium"
        if slot.utf8.count > 63
            || !slot.utf8.allSatisfy({ $0 &- 0x61 < 26 || $0 &- 0x30 < 10 || $0 == 0x5f })
        {
            settings.refuse("slot.name", "it may have 63 small letters, digits and underscores")
        }
        asksForFailover = settings.flag(
            "slot.failover", default: true,
            "Whether standbys may keep the slot, from PostgreSQL 17.")
        publication = settings.text(
            "publication.name", default: "dbz_publication", "The publication.")
        if !(1...63).contains(publication.utf8.count) {
            settings.refuse("publication.name", "it must have 1 to 63 bytes")
        }
        publicationMode = settings.choice(
            "publication.autocreate.mode", default: .filtered, "What a new publication covers.")
        altersAnyPublication =
            publicationMode == .filtered && settings.has("publication.autocreate.mode")
        publishesViaRoot = settings.flag(
            "publish.via.partition.root", default: false,
            "Whether a new publication gives a partition's changes as its parent's.")
        snapshotMode = settings.choice(
            "snapshot.mode", default: .initial, "When tables are copied.")
        schemas = CaptureFilter(settings, "schema", named: "SCHEMA")
        tables = CaptureFilter(settings, "table", named: "SCHEMA.TABLE")
        columns = CaptureFilter(settings, "column", named: "SCHEMA.TABLE.COLUMN")
        describedColumns = CapturePatterns(
            settings, "column.propagate.source.type",
            "Each SCHEMA.TABLE.COLUMN whose schema names its type.")
        describedTypes = CapturePatterns(
            settings, "datatype.propagate.source.type", "Likewise, each SCHEMA.TABLE.TYPE.")
        keys = Self.keys(settings)
        skipped = Self.skipped(settings)
        namesSkipped = settings.has("skipped.operations")
        writesTombstones = settings.flag(
            "tombstones.on.delete", default: true, "Whether a tombstone follows each deletion.")
        writesTransactions = settings.flag(
            "provide.transaction.metadata", default: false, "Whether transactions are described.")
        writesContextHeaders = settings.flag(
            "extended.headers.enabled", default: true, "Whether records have the context headers.")
        skipsUnchanged = settings.flag(
            "skip.messages.without.change", default: false,
            "Whether an update is left out if its old row equals the new one.")
        heartbeat = Self.heartbeat(settings, prefix: delimiter + prefix)
        quietMilliseconds = min(heartbeat?.milliseconds ?? 5000, 5000)
        signalTable = settings.optionalText(
            "signal.data.collection", "The SCHEMA.TABLE whose new rows ask for snapshots.")
        chunkRows = settings.integer(
            "incremental.snapshot.chunk.size", default: 1024, in: 1...Int(Int32.max),
            "How many rows an incremental snapshot reads at a time.")
        warnings = UnusedCaptureSettings.read(settings)
        if snapshotMode == .whenNeeded {
            settings.notice(
                "snapshot.mode=when_needed works as initial, because a new copy would hide lost deletions"
            )
        }
    }

    func chooses(_ name: CapturedName) -> Bool {
        // PostGIS fills this table itself.
        name.table != "spatial_ref_sys" && schemas.allows(name.schema) && tables.allows("\(name)")
    }

    /// Whether a table that inherits from a chosen one is left out all the same.
    func excludes(_ name: CapturedName) -> Bool {
        schemas.excluded.matches(name.schema) || tables.excluded.matches("\(name)")
    }

    func isSignalTable(_ name: CapturedName) -> Bool {
        signalTable.map { $0.filter { $0 != "\"" }.exact == "\(name)".exact } == true
    }

    /// The patterns that `message.key.columns` has for the table, in the key's order.
    func keyPatterns(of name: String) -> [CapturePatterns] {
        keys.filter { $0.tables.matches(name) }.flatMap(\.columns)
    }

    func topic(_ parts: String...) -> String {
        let units = ([prefix] + parts).joined(separator: delimiter).utf16
        return String(decoding: units.map { Self.fitsTopic($0) ? $0 : 0x5f }, as: UTF16.self)
    }

    /// The statement that drops the slot.
    var slotRemoval: String { "SELECT pg_drop_replication_slot('\(slot)')" }

    /// An error after which the stream cannot be continued without a gap.
    func gap(_ cause: String, slot fate: SlotFate) -> ConnectError {
        let advice =
            switch fate {
            case .missing: ""
            case .useless: " Before it runs again, run \(slotRemoval)."
            case .useful: " Keep the slot: the connector goes on with the changes that it has."
            }
        return ConnectError(
            .failure,
            "\(cause). To start over, reset the connector's offsets (PUT /connectors/NAME/stop, DELETE "
                + "/connectors/NAME/offsets and PUT /connectors/NAME/resume, or apus connect run --reset).\(advice) "
                + "A new copy does not show which rows were deleted in the gap")
    }

    private static func fitsTopic(_ unit: UInt16) -> Bool {
        (unit | 0x20) &- 0x61 < 26 || unit &- 0x30 < 10 || [0x2d, 0x2e, 0x5f].contains(unit)
    }

    private static func login(_ settings: SettingsReader) -> PostgresLogin {
        var login = PostgresLogin()
        login.host = settings.requiredText("hostname", "The server, or several with commas.")
        login.port = "\(settings.integer("port", default: 5432, in: 1...65535, "Its port."))"
        login.user = settings.requiredText("user", "A role with REPLICATION.")
        login.password = settings.secret("password", "The role's password.")
        login.database = settings.requiredText("dbname", "The database to capture.")
        login.sslMode = settings.choice(
            "sslmode", default: .prefer, "Whether TLS is used and checked.")
        login.rootCertificateFile = settings.path(
            "sslrootcert", "The authorities to trust, as PEM.")
        login.certificateFile = settings.path("sslcert", "The client's certificate, as PEM.")
        login.keyFile = settings.path("sslkey", "The client's key.")
        login.keyPassword = settings.secret("sslpassword", "The key's password.")
        return login
    }

    private static func keys(_ settings: SettingsReader) -> [(CapturePatterns, [CapturePatterns])] {
        let name = "message.key.columns"
        let text = settings.optionalText(name, "Other keys, as SCHEMA.TABLE:COLUMN,COLUMN;…") ?? ""
        return text.split(separator: ";").filter { !$0.allSatisfy(\.isWhitespace) }.compactMap {
            entry in
            let halves = entry.split(separator: ":").map(String.init)
            guard halves.count == 2 else {
                settings.refuse(name, "each entry must be SCHEMA.TABLE:COLUMN,COLUMN")
                return nil
            }
            return (
                CapturePatterns(halves[0], of: name, settings),
                halves[1].split(separator: ",").map {
                    CapturePatterns(String($0), of: name, settings)
                }
            )
        }
    }

    private static func skipped(_ settings: SettingsReader) -> [Operation] {
        let name = "skipped.operations"
        let older = settings.choice(
            "truncate.handling.mode", default: Truncations.include,
            "The older way to skip truncations.")
        let text = settings.text(
            name, default: "none", "Which of c, u, d and t are left out, or none.")
        let words = ConfigurationText.list(text.lowercased()).filter { !["", "none"].contains($0) }
        let operations = words.compactMap(Operation.init).filter { $0 != .read }
        if operations.count < words.count {
            settings.refuse(name, "it may list c, u, d and t, or be none")
        }
        return older == .skip && !settings.has(name) ? [.truncate] : operations
    }

    /// - Parameter prefix: `topic.prefix`, after the delimiter.
    private static func heartbeat(_ settings: SettingsReader, prefix: String) -> Heartbeat? {
        let interval = settings.integer(
            "heartbeat.interval.ms", default: 0, in: 0...Int(Int32.max),
            "How often a heartbeat record is written; 0 for never.")
        let name = settings.spelling("topic.heartbeat.prefix", old: "heartbeat.topics.prefix")
        let start = settings.text(
            name, default: "__debezium-heartbeat", "What the heartbeats' topic begins with.")
        let whole = settings.optionalText("topic.heartbeat.name", "The heartbeats' whole topic.")
        let statement = settings.optionalText(
            "heartbeat.action.query", "A statement that is run with each heartbeat.")
        if interval == 0 { return nil }
        return Heartbeat(
            milliseconds: Int64(max(interval, 100)), topic: whole ?? start + prefix,
            statement: statement)
    }
}

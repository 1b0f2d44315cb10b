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
        let heartbeat = settings.integer(
            "heartbeat.interval.ms", default: 0, in: 0...Int.max,
            "How often the position moves while the tables are quiet; at least every 5 s.")
        quietMilliseconds = heartbeat == 0 ? 5000 : Int64(min(max(heartbeat, 100), 5000))
        Self.readNeedless(settings)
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

    /// The patterns that `message.key.columns` has for the table, in the key's order.
    func keyPatterns(of name: CapturedName) -> [CapturePatterns] {
        keys.filter { $0.tables.matches("\(name)") }.flatMap(\.columns)
    }

    func topic(_ parts: String...) -> String {
        let units = ([prefix] + parts).joined(separator: delimiter).utf16
        return String(decoding: units.map { Self.fitsTopic($0) ? $0 : 0x5f }, as: UTF16.self)
    }

    /// The statement that drops the slot.
    var slotRemoval: String { "SELECT pg_drop_replication_slot('\(slot)')" }

    /// An error after which the stream cannot be continued without a gap.
    func gap(_ cause: String, hasSlot: Bool = true) -> ConnectError {
        ConnectError(
            .failure,
            "\(cause). To start over, \(hasSlot ? "run \(slotRemoval), and " : "")reset the connector's offsets "
                + "(DELETE /connectors/NAME/offsets, or apus connect run --reset); a new copy does not show "
                + "which rows were deleted meanwhile")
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
        let text = settings.text(
            name, default: "t", "Which of c, u, d and t are left out, or none.")
        let words = ConfigurationText.list(text.lowercased()).filter { !["", "none"].contains($0) }
        let operations = words.compactMap(Operation.init).filter { $0 != .read }
        if operations.count < words.count {
            settings.refuse(name, "it may list c, u, d and t, or be none")
        }
        return operations
    }

    /// Those that tune Debezium, that its connector for PostgreSQL ignores too, or that ask for what Apus does anyway.
    private static func readNeedless(_ settings: SettingsReader) {
        settings.allowOnly(
            "plugin.name", "pgoutput", "decoderbufs", "wal2json", "wal2json_rds",
            "wal2json_streaming",
            "wal2json_rds_streaming")
        if let plugin = settings.peek("plugin.name"), plugin.lowercased() != "pgoutput" {
            settings.notice(
                "plugin.name has no effect here: changes are read with PostgreSQL's own pgoutput")
        }
        settings.allowOnly("topic.naming.strategy", "io.debezium.schema.SchemaTopicNamingStrategy")
        settings.allowOnly("topic.transaction", "transaction")
        settings.allowOnly("source.struct.version", "v2")
        settings.allowOnly("table.ignore.builtin", "true")
        settings.allowOnly("truncate.handling.mode", "skip", advice: "set skipped.operations=none")
        settings.allowOnly(
            "event.processing.failure.handling.mode", "fail", advice: "set errors.tolerance=all")
        settings.allowOnly(
            "replica.identity.autoset.values", advice: "run ALTER TABLE … REPLICA IDENTITY once")
        settings.ignore(
            "schema.history.*", "database.history", "database.history.*", "heartbeat.*",
            "topic.heartbeat.*",
            "poll.interval.ms", "max.batch.size", "max.queue.size", "max.queue.size.in.bytes",
            "snapshot.fetch.size", "snapshot.max.threads", "snapshot.delay.ms",
            "snapshot.lock.timeout.ms",
            "snapshot.locking.mode", "snapshot.isolation.mode", "streaming.delay.ms",
            "query.fetch.size",
            "incremental.snapshot.*", "slot.max.retries", "slot.retry.delay.ms",
            "slot.drop.on.stop",
            "slot.drop_on_stop", "status.update.interval.ms", "retriable.restart.connector.wait.ms",
            "errors.max.retries", "schema.refresh.mode", "include.schema.changes", "include.query",
            "custom.metric.tags", "topic.cache.size", "database.tcpKeepAlive", "database.server.id",
            "database.include.list", "database.whitelist", "database.exclude.list",
            "database.schema",
            "database.allowPublicKeyRetrieval", "database.connectionTimeZone",
            "database.serverTimezone",
            "database.query.timeout.ms", "connect.timeout.ms", "connect.keep.alive",
            "offset.storage",
            "offset.storage.*", "message.prefix.exclude.list", "bigint.unsigned.handling.mode")
    }
}

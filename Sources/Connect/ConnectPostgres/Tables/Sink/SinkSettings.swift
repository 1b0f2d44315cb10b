internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// What the settings of Confluent's or Debezium's JDBC sink ask for.
struct SinkSettings: Sendable {
    enum Mode: String, CaseIterable {
        case insert, upsert, update
    }

    enum KeySource: String, CaseIterable {
        case none, kafka
        case key = "record_key"
        case value = "record_value"
        case header = "record_header"
    }

    private enum Evolution: String, CaseIterable {
        case none, basic
    }

    private enum Quoting: String, CaseIterable {
        case always, never
    }

    static let usualOffsetsTable = "apus_connect_offsets"

    let isDebezium: Bool
    let address: JDBCAddress
    private(set) var mode = Mode.insert
    private(set) var keySource = KeySource.none
    private(set) var keyFields: [String] = []
    /// For both, nil means that the user has not said.
    private(set) var deletes: Bool?
    private(set) var truncates: Bool?
    /// Whether a null field gets its schema's default.
    private(set) var replacesNull = false
    private(set) var createsTables = false
    /// Whether columns are added and widened.
    private(set) var evolves = false
    private var toleratesErrors = false
    private var readsOneTopic = false
    /// Whether names become lower case, as they do without quotes.
    private(set) var foldsNames = false
    private(set) var tableFormat = "${topic}"
    private(set) var namesTablesBySource = false
    /// Each is a field, or a topic and a field with a colon between them.
    private(set) var included: [String] = []
    private(set) var excluded: [String] = []
    private(set) var offsetsTable = TableName(schema: nil, table: usualOffsetsTable)
    private(set) var placeholder = UnavailableValue(UnavailableValue.usual)

    var formatSetting: String { isDebezium ? "collection.name.format" : "table.name.format" }
    var keySetting: String { isDebezium ? "primary.key" : "pk" }
    var evolutionSetting: String { isDebezium ? "schema.evolution=basic" : "auto.evolve=true" }

    var keysTable: TableName { besideOffsets("_keys") }
    var truncationsTable: TableName { besideOffsets("_truncations") }

    /// Whether the order of a key's records decides what its row is.
    var replacesRows: Bool {
        keySource != .none && keySource != .kafka && (mode != .insert || deletes == true)
    }

    init(confluent settings: SettingsReader) {
        isDebezium = false
        address = JDBCAddress(settings, user: "connection.user", zones: "db.timezone")
        createsTables = settings.flag("auto.create", default: false, "Creates missing tables.")
        evolves = settings.flag("auto.evolve", default: false, "Adds and widens columns.")
        foldsNames =
            settings.choice(
                "quote.sql.identifiers", default: Quoting.always,
                "With never, names become lower case.") == .never
        included = settings.list(
            "fields.whitelist", "The value's fields to write. Empty means all.")
        readShared(settings)
        settings.allowOnly("date.timezone", "DB_TIMEZONE", "UTC")
        replacesNull = settings.flag(
            "replace.null.with.default", default: false, "Whether a null field gets its default.")
        settings.allowOnly("timestamp.fields.list", advice: "use the transform TimestampConverter")
        settings.ignore(
            "max.retries", "retry.backoff.ms", "table.types", "mssql.use.merge.holdlock",
            "trim.sensitive.log", "timestamp.precision.mode")
    }

    init(debezium settings: SettingsReader) {
        isDebezium = true
        address = JDBCAddress(
            settings, user: "connection.username", zones: "use.time.zone", "database.time_zone")
        createsTables =
            settings.choice(
                "schema.evolution", default: Evolution.none,
                "With basic, tables are created, and columns are added and widened.") == .basic
        evolves = createsTables
        foldsNames = !settings.flag(
            "quote.identifiers", default: false, "Keeps the case of letters in names.")
        included = settings.list("field.include.list", "The fields to write, as [topic:]field.")
        excluded = settings.list("field.exclude.list", "The fields to leave out, as [topic:]field.")
        if !included.isEmpty, !excluded.isEmpty {
            settings.refuse("field.exclude.list", "set either this or field.include.list")
        }
        tableFormat =
            settings.optionalText("table.name.format", "The older name of collection.name.format.")
            ?? tableFormat
        readShared(settings)
        for (name, strategy) in [
            ("column", "io.debezium.connector.jdbc.naming.DefaultColumnNamingStrategy"),
            ("table", "io.debezium.connector.jdbc.naming.DefaultTableNamingStrategy"),
            ("collection", "io.debezium.sink.naming.DefaultCollectionNamingStrategy"),
        ] {
            settings.allowOnly(name + ".naming.strategy", strategy)
        }
        // Many configurations have Confluent's names too, which Debezium does not read.
        if keySource != .none { settings.ignore("pk.mode", "pk.fields") }
        settings.ignore(
            "connection.pool.*", "connection.provider", "connection.restart.on.errors",
            "hibernate.*",
            "flush.max.retries", "flush.retry.delay.ms", "use.reduction.buffer", "dialect.*",
            "auto.create", "auto.evolve", "max.retries", "retry.backoff.ms")
    }

    private mutating func readShared(_ settings: SettingsReader) {
        mode = settings.choice("insert.mode", default: Mode.insert, "How rows are written.")
        keySource = settings.choice(
            keySetting + ".mode", default: KeySource.none, "Where the primary key comes from.")
        keyFields = settings.list(keySetting + ".fields", "The fields of the primary key.")
        func given(_ name: String, _ documentation: String) -> Bool? {
            let value = settings.flag(name, default: false, documentation)
            return settings.has(name) ? value : nil
        }
        deletes = given(
            "delete.enabled", "Whether deletions are applied. Without it the sink stops at one.")
        truncates = given(
            "truncate.enabled",
            "Whether truncations are applied. Without it they follow delete.enabled=true where that is exact."
        )
        tableFormat =
            settings.optionalText(formatSetting, "The table's name. The default is ${topic}.")
            ?? tableFormat
        namesTablesBySource = tableFormat.contains("${source.")
        placeholder = UnavailableValue(
            settings.optionalText(
                "unavailable.value.placeholder", "What the source writes for an unchanged value.")
                ?? UnavailableValue.usual)
        if let name = settings.optionalText(
            "offsets.table.name", "The sink's own table. The default is apus_connect_offsets.")
        {
            let database = address.login.database
            offsetsTable =
                settings.checking("offsets.table.name") {
                    try TableName(parsing: name, database: database)
                } ?? offsetsTable
        }
        toleratesErrors = settings.peek("errors.tolerance")?.lowercased() == "all"
        readsOneTopic = settings.peek("topics")?.contains(",") == false
        settings.ignore("batch.size")
        check(settings)
    }

    private mutating func check(_ settings: SettingsReader) {
        if keySource == .none, mode != .insert {
            settings.refuse(
                keySetting + ".mode", "insert.mode=\(mode.rawValue) needs a primary key")
        }
        if deletes == true, keySource != .key, !(isDebezium && keySource == .value) {
            settings.refuse("delete.enabled", "it needs \(keySetting).mode=record_key")
        }
        if keySource == .kafka {
            if keyFields.isEmpty {
                keyFields = ["__connect_topic", "__connect_partition", "__connect_offset"]
            }
            if keyFields.count != 3 {
                settings.refuse(
                    keySetting + ".fields",
                    "name three columns, for the topic, the partition and the offset")
            }
        }
        let known = ["topic", "source.db", "source.schema", "source.table"]
        if known.reduce(tableFormat, { $0.replacing("${\($1)}", with: "") }).contains("${") {
            settings.refuse(
                formatSetting,
                "it may have ${topic}, ${source.db}, ${source.schema} and ${source.table}")
        }
    }

    /// The error of a record that does not suit its table or these settings. Later ones may not either, so it is a bad
    /// record only if the user has already chosen to set those aside.
    func misfit(_ reason: String) -> ConnectError {
        ConnectError(toleratesErrors ? .record : .failure, reason)
    }

    private func besideOffsets(_ suffix: String) -> TableName {
        let name = offsetsTable.table + suffix
        return TableName(
            schema: offsetsTable.schema,
            table: name.utf8.count > TableName.mostBytes ? Self.usualOffsetsTable + suffix : name)
    }

    /// Whether no other topic can be written to the record's table.
    func hasOwnTable(_ record: ConnectRecord) -> Bool {
        readsOneTopic
            || tableFormat.contains("${topic}") && record.topic == record.origin?.partition.topic
    }

    /// Whether a field that is not part of the primary key is written.
    func writes(_ field: String, of topic: String) -> Bool {
        if included.isEmpty, excluded.isEmpty { return true }
        func names(_ list: [String]) -> Bool {
            list.contains(exactly: field) || list.contains(exactly: "\(topic):\(field)")
        }
        // A topic for which no field is listed keeps them all.
        let isLimited = included.contains { !$0.contains(":") || $0.exact.hasPrefix(topic + ":") }
        return isLimited ? names(included) : !names(excluded)
    }
}

internal import ApusConnectData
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
    private(set) var deletes = false
    private(set) var truncates = false
    /// Whether a null field gets its schema's default.
    private(set) var replacesNull = false
    /// Whether the converter has been told not to do that.
    private(set) var converterKeepsNull = false
    private(set) var createsTables = false
    private(set) var addsColumns = false
    /// Whether names become lower case, as they do without quotes.
    private(set) var foldsNames = false
    private(set) var tableFormat = "${topic}"
    private(set) var namesTablesBySource = false
    /// Each is a field, or a topic and a field with a colon between them.
    private(set) var included: [String] = []
    private(set) var excluded: [String] = []
    private(set) var offsetsTable = TableName(schema: nil, table: usualOffsetsTable)
    private(set) var placeholder = SinkPlaceholder(SinkPlaceholder.usual)

    var formatSetting: String { isDebezium ? "collection.name.format" : "table.name.format" }
    var keySetting: String { isDebezium ? "primary.key" : "pk" }

    init(confluent settings: SettingsReader) {
        isDebezium = false
        address = JDBCAddress(settings, user: "connection.user", zones: "db.timezone")
        createsTables = settings.flag("auto.create", default: false, "Creates missing tables.")
        addsColumns = settings.flag("auto.evolve", default: false, "Adds missing columns.")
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
                "With basic, missing tables and columns are created.") == .basic
        addsColumns = createsTables
        foldsNames = !settings.flag(
            "quote.identifiers", default: false, "Keeps the case of letters in names.")
        truncates = settings.flag(
            "truncate.enabled", default: false, "Empties a table when its source was truncated.")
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
        deletes = settings.flag(
            "delete.enabled", default: false, "Deletes rows for tombstones and deletions.")
        tableFormat =
            settings.optionalText(formatSetting, "The table's name. The default is ${topic}.")
            ?? tableFormat
        namesTablesBySource = tableFormat.contains("${source.")
        placeholder = SinkPlaceholder(
            settings.optionalText(
                "unavailable.value.placeholder", "What the source writes for an unchanged value.")
                ?? SinkPlaceholder.usual)
        if let name = settings.optionalText(
            "offsets.table.name", "The sink's own table. The default is apus_connect_offsets.")
        {
            let database = address.login.database
            offsetsTable =
                settings.checking("offsets.table.name") {
                    try TableName(parsing: name, database: database)
                } ?? offsetsTable
        }
        converterKeepsNull =
            settings.peek("value.converter.replace.null.with.default")?.lowercased() == "false"
            || settings.peek("value.converter.ignore.default.for.nullables")?.lowercased() == "true"
        settings.ignore("batch.size")
        check(settings)
    }

    private mutating func check(_ settings: SettingsReader) {
        if keySource == .none, mode != .insert {
            settings.refuse(
                keySetting + ".mode", "insert.mode=\(mode.rawValue) needs a primary key")
        }
        if deletes, keySource != .key, !(isDebezium && keySource == .value) {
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

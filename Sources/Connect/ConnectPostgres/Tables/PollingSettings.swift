internal import ApusConnectData
internal import ApusPrimitives

/// What the settings of Confluent's JDBC source ask for.
struct PollingSettings: Sendable {
    enum Mode: String, CaseIterable {
        case bulk, incrementing, timestamp
        case both = "timestamp+incrementing"

        var hasNumber: Bool { self == .incrementing || self == .both }
        var hasTime: Bool { self == .timestamp || self == .both }
    }

    enum NumericMapping: String, CaseIterable {
        case none
        case precisionOnly = "precision_only"
        case bestFit = "best_fit"
        case eagerDouble = "best_fit_eager_double"
    }

    enum Granularity: String, CaseIterable {
        /// A time that may have more than milliseconds, or a time of day with a zone, is text.
        case exact
        case milliseconds = "connect_logical"
    }

    /// The columns for the tables that a pattern matches.
    typealias Mapping = (tables: NamePattern, columns: [String])

    /// JDBC's names for the kinds of relations, and PostgreSQL's letters.
    private static let kinds = [
        "TABLE": "r", "PARTITIONED TABLE": "p", "VIEW": "v", "MATERIALIZED VIEW": "m",
        "FOREIGN TABLE": "f",
    ]

    let address: JDBCAddress
    let mode: Mode
    /// nil stands for the table's serial or identity column.
    let numberColumn: String?
    /// The first that is not NULL counts.
    let timeColumns: [String]
    /// These come before `numberColumn` and `timeColumns`.
    let numberMappings: [Mapping]
    let timeMappings: [Mapping]
    let topicPrefix: String
    let pollMilliseconds: Int
    let fetchRows: Int
    let delayMilliseconds: Int
    /// Milliseconds since 1970, or -1 for the time of the first poll.
    let initialTime: Int?
    let requiresValues: Bool
    let numericMapping: NumericMapping
    let granularity: Granularity
    private(set) var query: String?
    private(set) var whitelist: [String] = []
    private(set) var schemaPattern: String?
    private(set) var relationKinds = ""
    private var blacklist: [String] = []
    private var included: [NamePattern] = []
    private var excluded: [NamePattern] = []

    init(_ settings: SettingsReader) {
        address = JDBCAddress(settings, user: "connection.user", zones: "db.timezone")
        mode = settings.choice("mode", default: Mode.bulk, "How new rows are recognised.")
        if !settings.has("mode") {
            settings.refuse("mode", "set bulk, incrementing, timestamp or timestamp+incrementing")
        }
        numberColumn = settings.optionalText(
            "incrementing.column.name", "The column whose numbers only grow.")
        numberMappings = Self.mappings(
            settings, "incrementing.column.mapping", "Incrementing columns, as PATTERN:column.")
        timeMappings = Self.mappings(
            settings, "timestamp.columns.mapping", "Timestamp columns, as PATTERN:[column|column].")
        timeColumns = settings.list(
            "timestamp.column.name", isRequired: mode.hasTime && timeMappings.isEmpty,
            "The columns with the time of a row's last change.")
        topicPrefix = settings.text(
            "topic.prefix", default: "", "What comes before a table's name, or a query's topic.")
        pollMilliseconds = settings.integer(
            "poll.interval.ms", default: 5000, in: 0...Int(Int32.max), "The pause between polls.")
        fetchRows = settings.integer(
            "batch.max.rows", default: 100, in: 1...Int(Int32.max), "Rows fetched at a time.")
        delayMilliseconds = settings.integer(
            "timestamp.delay.interval.ms", default: 1000, in: 0...Int(Int32.max),
            "How old a row must be before it is read, and how much older than each open transaction."
        )
        initialTime = settings.optionalInteger(
            "timestamp.initial", in: -1...253_402_300_799_999,
            "Where to begin, in milliseconds since 1970. -1 means now.")
        requiresValues = settings.flag(
            "validate.non.null", default: true, "Refuses a mode's columns if they may be NULL.")
        let mapsPrecision = settings.flag(
            "numeric.precision.mapping", default: false, "The older form of precision_only.")
        numericMapping = settings.choice(
            "numeric.mapping", default: mapsPrecision ? NumericMapping.precisionOnly : .none,
            "Whether decimals become integers or doubles.")
        granularity = settings.choice(
            "timestamp.granularity", default: Granularity.exact,
            "Whether times keep their microseconds, as text, or are cut to milliseconds.")
        readTables(settings)
        settings.allowOnly(
            "query.suffix", advice: "a LIMIT could lose rows, and a cursor needs none")
        settings.allowOnly(
            "transaction.isolation.mode", "DEFAULT", "READ_COMMITTED", "READ_UNCOMMITTED",
            "REPEATABLE_READ", "SERIALIZABLE")
        settings.ignore(
            "table.poll.interval.ms", "table.monitoring.startup.polling.limit.ms",
            "catalog.pattern",
            "quote.sql.identifiers", "query.retry.attempts", "max.buffer.size", "poll.linger.ms")
    }

    private static func mappings(
        _ settings: SettingsReader, _ name: String, _ documentation: String
    ) -> [Mapping] {
        settings.list(name, documentation).compactMap { text in
            let colon = text.lastIndex(of: ":") ?? text.endIndex
            let columns = text[colon...].dropFirst().split(whereSeparator: "[|]".contains)
            guard !columns.isEmpty, !settings.has("query") else {
                settings.refuse(
                    name,
                    "each entry must have a pattern of tables, a colon and a column; a query has none"
                )
                return nil
            }
            let pattern = settings.checking(name) { try NamePattern(String(text[..<colon])) }
            return pattern.map { ($0, columns.map { ConfigurationText.trim(String($0)) }) }
        }
    }

    /// The columns of the first mapping that matches the table.
    func columns(of table: TableName?, in mappings: [Mapping]) -> [String]? {
        let names = table.map(spellings) ?? []
        return mappings.first { mapping in names.contains { mapping.tables.matches($0) } }?.columns
    }

    private mutating func readTables(_ settings: SettingsReader) {
        func patterns(_ name: String, _ documentation: String) -> [NamePattern] {
            settings.list(name, documentation).compactMap { text in
                settings.checking(name) { try NamePattern(text) }
            }
        }
        whitelist = settings.list("table.whitelist", "The tables to read.")
        blacklist = settings.list("table.blacklist", "The tables to leave out.")
        included = patterns("table.include.list", "Regular expressions for the tables to read.")
        excluded = patterns("table.exclude.list", "Regular expressions for those to leave out.")
        schemaPattern = settings.optionalText("schema.pattern", "The schemas, as for LIKE.")
        let types = settings.list("table.types", "The kinds of relations. The default is TABLE.")
        let letters = (types.isEmpty ? ["TABLE"] : types).map { Self.kinds[$0.uppercased()] }
        relationKinds = letters.compactMap(\.self).joined()
        if letters.contains(nil) {
            settings.refuse(
                "table.types", "it may have " + Self.kinds.keys.sorted().joined(separator: ", "))
        }
        if !whitelist.isEmpty, !blacklist.isEmpty {
            settings.refuse("table.blacklist", "set either this or table.whitelist")
        }
        query = settings.optionalText("query", "A query to read in place of tables.")
        guard var text = query else { return }
        while text.last == ";" || text.last?.isWhitespace == true { text.removeLast() }
        query = text
        if !whitelist.isEmpty || !blacklist.isEmpty || !included.isEmpty || !excluded.isEmpty {
            settings.refuse("query", "set either a query or lists of tables")
        }
        if topicPrefix.isEmpty { settings.refuse("topic.prefix", "it must name the query's topic") }
        if mode.hasNumber, numberColumn == nil {
            settings.refuse("incrementing.column.name", "a query needs it")
        }
    }

    /// The names by which a list may mean the table.
    func spellings(of name: TableName) -> [String] {
        [name.table, "\(name)", "\(address.login.database).\(name)"]
    }

    func reads(_ name: TableName) -> Bool {
        let names = spellings(of: name)
        func isIn(_ list: [String], _ patterns: [NamePattern]) -> Bool {
            names.contains { name in
                list.contains(exactly: name) || patterns.contains { $0.matches(name) }
            }
        }
        if isIn(blacklist, excluded) { return false }
        return whitelist.isEmpty && included.isEmpty
            ? name.table != SinkSettings.usualOffsetsTable : isIn(whitelist, included)
    }
}

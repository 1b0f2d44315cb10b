internal import ApusConnectData
internal import ApusPrimitives

/// The query for the new rows of a table or of the user's query, while its columns stay the same. It performs no I/O.
struct PollingQuery {
    /// What a table's catalog says about a column.
    struct Facts: Equatable {
        let isRequired: Bool
        let isSerial: Bool
    }

    let columns: [PollingColumn]
    let schema: ConnectSchema
    private let settings: PollingSettings
    private let relation: String
    private let title: String
    /// The expressions that the rows are ordered by. They are selected after the columns.
    private var time: String?
    private var number: String?
    /// The coarsest unit of the columns in `time`.
    private var timeUnit = "microseconds"

    /// - Parameters:
    ///   - table: nil for the user's query.
    ///   - facts: empty unless it is a real table.
    init(
        _ table: TableName?, _ found: [PostgresResult.Column], facts: [ExactString: Facts],
        _ settings: PollingSettings
    ) throws(ConnectError) {
        self.settings = settings
        relation = Self.relation(table, settings)
        title = Self.title(table)
        columns = found.map {
            PollingColumn(
                $0, isOptional: facts[$0.name]?.isRequired != true, settings.numericMapping,
                settings.granularity)
        }
        schema = ConnectSchema(
            .structure, name: table?.table, fields: columns.map { .init($0.name, $0.schema) })
        guard columns.map(\.name).exactSet.count == columns.count else {
            throw ConnectError(
                .failure, "two columns of \(title) have one name; rename one with AS")
        }
        let checksValues = settings.requiresValues && !facts.isEmpty
        if settings.mode.hasTime {
            let mapped = settings.columns(of: table, in: settings.timeMappings)
            guard mapped != nil || !settings.timeColumns.isEmpty else {
                throw ConnectError(.failure, "timestamp.columns.mapping has no entry for \(title)")
            }
            let chosen = try find(
                mapped ?? settings.timeColumns,
                mapped == nil ? "timestamp.column.name" : "timestamp.columns.mapping",
                checksValues, fits: \.isTime)
            time = Self.expression(chosen)
            timeUnit =
                chosen.map(\.timeUnit).max { $0.microseconds < $1.microseconds }?.name ?? timeUnit
        }
        if settings.mode.hasNumber {
            let mapped = settings.columns(of: table, in: settings.numberMappings)?.first
            guard
                let name = mapped ?? settings.numberColumn
                    ?? columns.first(where: { facts[$0.name]?.isSerial == true })?.name
            else {
                throw ConnectError(
                    .failure, "\(title) has no serial column; set incrementing.column.name")
            }
            let chosen = try find(
                [name], mapped == nil ? "incrementing.column.name" : "incrementing.column.mapping",
                checksValues, fits: \.isNumber)
            number = Self.expression(chosen)
        }
    }

    static func title(_ table: TableName?) -> String {
        table.map { "the table \($0)" } ?? "the query"
    }

    /// What follows FROM. The line break ends a comment.
    static func relation(_ table: TableName?, _ settings: PollingSettings) -> String {
        (table?.quoted ?? "(\(settings.query ?? "")\n)") + " AS polled"
    }

    /// An expression below which a transaction that begins at the instant writes no time; nil if the mode has no time.
    func cutoff(before instant: String) -> String? {
        time == nil
            ? nil
            : "date_trunc('\(timeUnit)', \(instant) - interval '\(settings.delayMilliseconds) milliseconds')"
    }

    /// The statement for the mark of `PollingHorizon`, and its values. It is not for the mode `bulk`.
    func marking(after position: PollingPosition) -> (text: String, values: [String?]) {
        let (later, values) = filter(after: position)
        var conditions = later
        var highest = "max(\(number ?? ""))"
        if let time, let cutoff = cutoff(before: "now()") {
            highest = "max(\(time))::timestamptz"
            conditions.append("\(time) < \(cutoff)")
        }
        return (
            "SELECT \(highest) FROM \(relation) WHERE \(conditions.joined(separator: " AND "))",
            values
        )
    }

    /// Takes the result of `marking`. It is nil if there is no new row.
    func mark(in result: PostgresResult) throws(ConnectError) -> Int64? {
        guard let text = result.rows.first?.first.flatMap(\.self) else { return nil }
        if time != nil { return Self.microseconds(text) }
        return try wholeNumber(text)
    }

    /// Since 1970. It is for times that are not in the future.
    static func microseconds(_ text: String) -> Int64? {
        TableTime.read(text).map { $0.milliseconds &* 1000 &+ $0.microseconds }
    }

    /// The statement for the rows after the position and up to the mark, and its values.
    func selection(after position: PollingPosition, upTo mark: Int64?) -> (
        text: String, values: [String?]
    ) {
        var (conditions, values) = filter(after: position)
        let order = [time, number].compactMap(\.self)
        let marks = [time.map { $0 + "::timestamptz" }, number].compactMap(\.self)
        let text =
            "SELECT \((columns.map(\.selection) + marks).joined(separator: ", ")) FROM \(relation)"
        guard let first = order.first, let mark else { return (text, values) }
        values.append(time == nil ? "\(mark)" : TableTime.timestamp(mark, perSecond: 1_000_000))
        conditions.append("\(first) <= $\(values.count)::\(time == nil ? "bigint" : "timestamptz")")
        return (
            "\(text) WHERE \(conditions.joined(separator: " AND ")) ORDER BY \(order.joined(separator: ", "))",
            values
        )
    }

    private func filter(after position: PollingPosition) -> (
        conditions: [String], values: [String?]
    ) {
        var values: [String?] = []
        func bound(_ value: String, as type: String) -> String {
            values.append(value)
            return "$\(values.count)::\(type)"
        }
        var conditions: [String] = []
        let isLater = number.flatMap { column in
            time != nil && position.milliseconds == nil
                ? nil : position.number.map { "\(column) > " + bound("\($0)", as: "bigint") }
        }
        if let number { conditions.append("\(number) IS NOT NULL") }
        if let time {
            conditions.append("\(time) > '-infinity'")
            if let last = position.timeText.map({ bound($0, as: "timestamptz") }) {
                conditions.append(
                    isLater.map { "\(time) >= \(last) AND (\(time) > \(last) OR \($0))" }
                        ?? "\(time) > \(last)")
            }
        } else if let isLater {
            conditions.append(isLater)
        }
        return (conditions, values)
    }

    /// Takes a row of `selection`.
    func position(of row: [String?]) throws(ConnectError) -> PollingPosition {
        var position = PollingPosition()
        var marks = row.dropFirst(columns.count).compactMap(\.self)[...]
        if time != nil, let instant = marks.popFirst().flatMap(TableTime.read) {
            position.milliseconds = instant.milliseconds
            position.microseconds = instant.microseconds
        }
        if number != nil, let text = marks.popFirst() { position.number = try wholeNumber(text) }
        return position
    }

    private func wholeNumber(_ text: String) throws(ConnectError) -> Int64 {
        let found =
            Int64(text) ?? BigDecimal(text.utf8)?.rescaled(to: 0).flatMap { Int64("\($0)") }
        if let found { return found }
        throw ConnectError(
            .failure,
            "the incrementing column of \(title) has \(text.prefix(40)), which is not a whole number of 64 bits"
        )
    }

    private func find(
        _ names: [String], _ setting: String, _ checksValues: Bool, fits: (PollingColumn) -> Bool
    ) throws(ConnectError) -> [PollingColumn] {
        let found = try names.map { name throws(ConnectError) in
            // The original puts the name into the query itself, where it may follow a table's alias.
            let bare = TableName.folded(ConfigurationText.list(name, separator: ".").last ?? name)
            guard
                let column = columns.first(where: { $0.name.exact == name.exact })
                    ?? columns.first(where: { TableName.folded($0.name).exact == bare.exact })
            else {
                throw ConnectError(
                    .failure, "\(title) has no column \(name); change \(setting), or what is read")
            }
            guard fits(column) else {
                throw ConnectError(
                    .failure, "the column \(name) of \(title) has no type that \(setting) can use")
            }
            return column
        }
        if checksValues, found.allSatisfy(\.schema.isOptional) {
            throw ConnectError(
                .failure,
                "\(names.joined(separator: ", ")) of \(title) may be NULL, and such rows would never be read; "
                    + "make it NOT NULL, or set validate.non.null=false")
        }
        return found
    }

    private static func expression(_ found: [PollingColumn]) -> String {
        let list = found.map { "polled." + PostgresName.quoted($0.name) }.joined(separator: ", ")
        return found.count == 1 ? list : "coalesce(\(list))"
    }
}

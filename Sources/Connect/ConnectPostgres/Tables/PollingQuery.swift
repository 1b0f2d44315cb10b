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
                $0, isOptional: facts[$0.name]?.isRequired != true, settings.numericMapping)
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
            time = try expression(
                mapped ?? settings.timeColumns,
                mapped == nil ? "timestamp.column.name" : "timestamp.columns.mapping",
                checksValues, fits: \.isTime)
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
            number = try expression(
                [name], mapped == nil ? "incrementing.column.name" : "incrementing.column.mapping",
                checksValues, fits: \.isNumber)
        }
    }

    static func title(_ table: TableName?) -> String {
        table.map { "the table \($0)" } ?? "the query"
    }

    /// What follows FROM. The line break ends a comment.
    static func relation(_ table: TableName?, _ settings: PollingSettings) -> String {
        (table?.quoted ?? "(\(settings.query ?? "")\n)") + " AS polled"
    }

    /// The statement for the rows after the position, and its values.
    func selection(after position: PollingPosition) -> (text: String, values: [String?]) {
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
            let delay = bound("\(settings.delayMilliseconds) milliseconds", as: "interval")
            conditions.append("\(time) < now() - \(delay) AND \(time) > '-infinity'")
            if let last = position.timeText.map({ bound($0, as: "timestamptz") }) {
                conditions.append(
                    isLater.map { "\(time) >= \(last) AND (\(time) > \(last) OR \($0))" }
                        ?? "\(time) > \(last)")
            }
        } else if let isLater {
            conditions.append(isLater)
        }
        let order = [time, number].compactMap(\.self)
        let marks = [time.map { $0 + "::timestamptz" }, number].compactMap(\.self)
        var text =
            "SELECT \((columns.map(\.selection) + marks).joined(separator: ", ")) FROM \(relation)"
        if !order.isEmpty {
            text += " WHERE \(conditions.joined(separator: " AND "))"
            text += " ORDER BY \(order.joined(separator: ", "))"
        }
        return (text, values)
    }

    /// Takes a row of `selection`.
    func position(of row: [String?]) throws(ConnectError) -> PollingPosition {
        var position = PollingPosition()
        var marks = row.dropFirst(columns.count).compactMap(\.self)[...]
        if time != nil, let instant = marks.popFirst().flatMap(TableTime.read) {
            position.milliseconds = instant.milliseconds
            position.microseconds = instant.microseconds
        }
        if number != nil, let text = marks.popFirst() {
            position.number =
                Int64(text) ?? ConnectDecimal(text.utf8)?.rescaled(to: 0).flatMap { Int64("\($0)") }
            if position.number == nil {
                throw ConnectError(
                    .failure,
                    "the incrementing column of \(title) has \(text.prefix(40)), which is not a whole number of 64 bits"
                )
            }
        }
        return position
    }

    private func expression(
        _ names: [String], _ setting: String, _ checksValues: Bool, fits: (PollingColumn) -> Bool
    ) throws(ConnectError) -> String {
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
        let list = found.map { "polled." + PostgresName.quoted($0.name) }.joined(separator: ", ")
        return found.count == 1 ? list : "coalesce(\(list))"
    }
}

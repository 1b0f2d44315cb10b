internal import ApusConnectData
internal import ApusPrimitives

/// Why a table does not take a record, and what would let it. It performs no I/O.
///
/// Setting records aside is advised only where the record is at fault. If the table is, that would hit each later record too.
struct SinkRefusal {
    let error: ConnectError
    /// The statement that the settings allow, and after which the record is tried again.
    private(set) var remedy: String?

    /// A value that its column refuses or would change.
    ///
    /// - Parameter cause: nil if the server would take it.
    init(
        _ parameter: SinkTable.Parameter, of statement: SinkTable.Statement, in table: SinkTable,
        cause: PostgresError?
    ) {
        let column = parameter.value.column
        let isCaptured = statement.shape.isCaptured
        let reason =
            "the column \(column.name) of \(table.name) has the type \(column.declaration), which "
            + (cause.map { "refuses its value: \($0)" } ?? "would not keep its value as it is")
        let wider = statement.shape.fields[parameter.field].schema.flatMap {
            column.widened(for: $0, isCaptured: isCaptured)
        }
        if let wider {
            let change = table.retyping(column, to: wider)
            if table.settings.evolves { remedy = change }
            error = table.settings.misfit(
                "\(reason); run \(change), or set \(table.settings.evolutionSetting)")
        } else if isCaptured {
            error = table.settings.misfit("\(reason); give it the type that its source has")
        } else {
            error = ConnectError(.record, reason)
        }
    }

    /// An error of a statement whose values all fit their columns.
    init(
        _ cause: PostgresError, of statement: SinkTable.Statement, values: [String?],
        in table: SinkTable
    ) {
        let settings = table.settings
        let isCaptured = statement.shape.isCaptured
        let reason = "\(cause)\(Self.advice(for: cause, settings))"
        guard cause.isOfRecord else {
            error = ConnectError(.failure, "cannot write to the table \(table.name): \(reason)")
            return
        }
        let isNull = cause.code == "23502"
        if isNull, statement.shape.fields.allSatisfy({ $0.schema != nil }),
            let column = table.requiredColumn(outside: statement.shape)
        {
            let change = table.altering(column, "DROP NOT NULL")
            if isCaptured, settings.evolves { remedy = change }
            error = ConnectError(
                .failure,
                "it has no field for the column \(column.name) of \(table.name), which is NOT NULL; "
                    + "if its source has dropped or renamed that, run \(change)")
        } else if isNull, isCaptured,
            let column = zip(statement.parameters, values).first(where: {
                $1 == nil && $0.value.column.isRequired
            })?.0.value.column
        {
            error = settings.misfit(
                "its source has NULL in the column \(column.name), which is NOT NULL in \(table.name); "
                    + "run \(table.altering(column, "DROP NOT NULL"))")
        } else {
            let text = "the table \(table.name) refuses it: \(reason)"
            error = isCaptured ? settings.misfit(text) : ConnectError(.record, text)
        }
    }

    /// A row that would be inserted without a value, because its record has the placeholder.
    static func unavailable(in shape: SinkChange.Shape, _ table: SinkTable) -> ConnectError {
        let field = shape.fields.first { $0.presence == .unavailable }?.name ?? ""
        let way =
            table.settings.mode == .insert
            ? "set insert.mode=upsert or leave that field out" : "copy that row from its source"
        return table.settings.misfit(
            "its source has not sent the large value of the field \(field), which a new row of \(table.name) needs; "
                + "to go on, \(way); REPLICA IDENTITY FULL on the source's table prevents this")
    }

    static func advice(for error: PostgresError, _ settings: SinkSettings) -> String {
        switch error.code {
        case "42P10":
            "; an upsert needs a primary key or a unique index on the columns of \(settings.keySetting).mode"
        case "23505" where settings.mode == .insert:
            "; to replace rows that are there, set insert.mode=upsert"
        case "23503", "23505", "23P01":
            "; topics and partitions are not ordered among each other, so if the table is a copy, drop that constraint"
        default: ""
        }
    }
}

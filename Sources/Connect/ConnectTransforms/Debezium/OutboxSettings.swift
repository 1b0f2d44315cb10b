internal import ApusConnectData

/// The settings of Debezium's `EventRouter`, apart from the topic's expression.
struct OutboxSettings {
    enum Placement: String { case header, envelope, partition }

    /// A further column that goes into the record.
    struct Addition {
        let column: String
        let placement: Placement
        let name: String
    }

    private enum OnUpdate: String, CaseIterable { case warn, error, fatal }
    private enum OnMissing: String, CaseIterable { case error, ignore }

    private enum OnNull: String, CaseIterable {
        case ignore
        case optionalBytes = "optional_bytes"
    }

    let id: String
    let key: String
    let payload: String
    let route: String
    let timestamp: String?
    let version: String?
    private(set) var additions: [Addition] = []
    let requiresAdditions: Bool
    let failsOnUpdate: Bool
    let emptyIsTombstone: Bool
    let expandsJSON: Bool
    let keepsJSONNull: Bool

    init(_ settings: SettingsReader) {
        id = settings.text("table.field.event.id", default: "id", "The column for the header id.")
        key = settings.text(
            "table.field.event.key", default: "aggregateid", "The column for the key.")
        payload = settings.text(
            "table.field.event.payload", default: "payload", "The column for the value.")
        route = settings.text(
            "route.by.field", default: "aggregatetype", "The column that chooses the topic.")
        timestamp = settings.optionalText(
            "table.field.event.timestamp", "The column for the timestamp.")
        version = settings.optionalText(
            "table.field.event.schema.version", "The column for the schema's version.")
        let onMissing = settings.choice(
            "table.field.additional.missing", default: OnMissing.error,
            "What happens if a further column is missing.")
        requiresAdditions =
            settings.flag(
                "table.fields.additional.error.on.missing", default: true,
                "The former name of that choice.")
            && onMissing == .error
        failsOnUpdate =
            settings.choice(
                "table.op.invalid.behavior", default: OnUpdate.warn,
                "With fatal, an update is an error.") == .fatal
        emptyIsTombstone = settings.flag(
            "route.tombstone.on.empty.payload", default: false,
            "Whether an empty payload becomes a tombstone.")
        expandsJSON = settings.flag(
            "table.expand.json.payload", default: false, "Whether JSON text becomes a struct.")
        keepsJSONNull =
            settings.choice(
                "table.json.payload.null.behavior", default: OnNull.optionalBytes,
                "What JSON's null becomes.")
            == .optionalBytes
        readAdditions(settings)
        settings.allowOnly("field.name.adjustment.mode", "none")
        settings.ignore("table.field.event.type", "tracing.*")
        // Debezium ignores these, and public configurations still have them.
        settings.ignore(
            "table.field.event.payload.id", "table.field.payload", "table.field.timestamp",
            "debezium.expand.json.payload")
        if !failsOnUpdate {
            settings.notice(
                "updates of the outbox's rows are dropped; \(settings.prefix)table.op.invalid.behavior=fatal makes them errors"
            )
        }
    }

    private mutating func readAdditions(_ settings: SettingsReader) {
        let name = "table.fields.additional.placement"
        for entry in settings.list(name, "Further columns, such as type:header:eventType.") {
            let pieces = entry.pieces(between: ":")
            guard 2...3 ~= pieces.count, !pieces.contains(""),
                let placement = Placement(rawValue: pieces[1].lowercased())
            else {
                settings.refuse(
                    name,
                    "each element must be COLUMN:PLACE or COLUMN:PLACE:NAME; the places are header, envelope and partition"
                )
                continue
            }
            additions.append(
                Addition(
                    column: pieces[0], placement: placement, name: pieces[pieces.count == 3 ? 2 : 0]
                ))
        }
    }
}

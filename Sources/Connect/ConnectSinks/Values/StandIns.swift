internal import ApusConnectData
internal import ApusPrimitives

/// Keeps Debezium's placeholder for an unchanged large value from being stored as if it were that value.
struct StandIns: Sendable {
    enum Behavior: String, CaseIterable { case fail, omit, keep }

    let behavior: Behavior
    private let placeholder: UnavailableValue

    init(_ settings: SettingsReader) {
        behavior = settings.choice(
            "behavior.on.unavailable.values", default: .fail,
            "What becomes of the placeholder for an unchanged value.")
        placeholder = UnavailableValue(
            settings.optionalText(
                "unavailable.value.placeholder", "What the source writes for an unchanged value.")
                ?? UnavailableValue.usual)
    }

    /// The path of the first field that has the placeholder. It is nil also if those are to be kept.
    func field(in datum: ConnectDatum) -> String? {
        behavior == .keep ? nil : search(datum)
    }

    /// The value without such fields, unless the settings refuse it.
    func checked(_ datum: ConnectDatum, advice: String = "") throws(ConnectError) -> ConnectDatum {
        guard let field = field(in: datum) else { return datum }
        guard behavior == .omit else { throw Self.refusal(of: field, advice: advice) }
        return removed(from: datum)
    }

    static func refusal(of field: String, advice: String) -> ConnectError {
        ConnectError(
            .record,
            "its field \(field.prefix(200)) has Debezium's placeholder for an unchanged value\(advice); REPLICA IDENTITY "
                + "FULL on the table prevents that for later changes, and behavior.on.unavailable.values=omit stores "
                + "such records without the field")
    }

    /// The converters limit the depth of values.
    func removed(from datum: ConnectDatum) -> ConnectDatum {
        guard search(datum) != nil else { return datum }
        func staying(_ part: ConnectDatum) -> ConnectDatum? {
            placeholder.matches(part) ? nil : removed(from: part)
        }
        switch datum.value {
        case .structure(let values):
            let kept = zip(datum.schema?.fields ?? [], values).compactMap { field, value in
                staying(ConnectDatum(field.schema, value)).map { part in
                    (ConnectSchema.Field(field.name, part.schema ?? field.schema), part.value)
                }
            }
            let schema = datum.schema?.with { $0.fields = kept.map(\.0) }
            return ConnectDatum(schema, .structure(kept.map(\.1)))
        case .map(let entries):
            let kept = entries.compactMap { entry in
                staying(ConnectDatum(nil, entry.value)).map { ConnectEntry(entry.key, $0.value) }
            }
            return ConnectDatum(nil, .map(kept))
        default: return datum
        }
    }

    /// A map with a schema is the value of one column, and not a row.
    private func search(_ datum: ConnectDatum) -> String? {
        func search(_ part: ConnectDatum, named name: @autoclosure () -> String) -> String? {
            placeholder.matches(part) ? name() : self.search(part).map { "\(name()).\($0)" }
        }
        switch datum.value {
        case .structure(let values):
            for (field, value) in zip(datum.schema?.fields ?? [], values) {
                let found = search(ConnectDatum(field.schema, value), named: field.name)
                if found != nil { return found }
            }
        case .map(let entries) where datum.schema == nil:
            for entry in entries {
                let found = search(ConnectDatum(nil, entry.value), named: entry.key.text ?? "")
                if found != nil { return found }
            }
        default: break
        }
        return nil
    }
}

internal import ApusConnectData
internal import ApusPrimitives

/// Kafka's `ReplaceField`: drops and renames fields.
final class ReplaceField: DatumChange {
    private let excluded: Set<ExactString>
    private let included: Set<ExactString>
    private var renames: [ExactString: String] = [:]
    private let withDefaults: Bool
    private var plans = SchemaCache<(schema: ConnectSchema, kept: [Int])>()

    init(_ settings: SettingsReader) {
        func names(_ name: String, formerly old: String, _ documentation: String) -> Set<
            ExactString
        > {
            let current = settings.list(name, documentation)
            let former = settings.list(old, "The former name of \(name).")
            return Set((current.isEmpty ? former : current).map(\.exact))
        }
        excluded = names("exclude", formerly: "blacklist", "The fields to drop.")
        included = names("include", formerly: "whitelist", "The only fields to keep.")
        withDefaults = settings.replacesNullWithDefault
        for entry in settings.list("renames", "Pairs such as old:new.") {
            let pieces = entry.pieces(between: ":")
            if pieces.count == 2, !pieces.contains("") {
                renames[pieces[0].exact] = pieces[1]
            } else {
                settings.refuse("renames", "it must be a list of OLD:NEW")
            }
        }
    }

    init(excluding names: [String], withDefaults: Bool) {
        excluded = Set(names.map(\.exact))
        included = []
        self.withDefaults = withDefaults
    }

    func apply(_ datum: ConnectDatum) throws -> ConnectDatum {
        if datum.value.isNull { return datum }
        guard let schema = datum.schema else {
            let kept = try datum.entries().compactMap { entry -> ConnectEntry? in
                guard let name = entry.key.text else { return included.isEmpty ? entry : nil }
                return newName(of: name).map { ConnectEntry(.string($0), entry.value) }
            }
            return ConnectDatum(nil, .map(renames.isEmpty ? kept : kept.withoutRepeats))
        }
        let values = try datum.fieldValues(withDefaults: withDefaults)
        let plan = try plans.value(for: schema) {
            let fields = schema.fields.map { field in
                newName(of: field.name).map { ConnectSchema.Field($0, field.schema) }
            }
            return (
                try schema.replacingFields(fields.compactMap { $0 }),
                fields.indices.filter { fields[$0] != nil }
            )
        }
        return ConnectDatum(plan.schema, .structure(plan.kept.map { values[$0] }))
    }

    /// Returns nil if the field is dropped.
    private func newName(of name: String) -> String? {
        guard !excluded.contains(name.exact), included.isEmpty || included.contains(name.exact)
        else { return nil }
        return renames[name.exact] ?? name
    }
}

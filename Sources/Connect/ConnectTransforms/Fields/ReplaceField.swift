internal import ApusConnectData
internal import ApusPrimitives

/// Kafka's `ReplaceField`: drops and renames fields.
final class ReplaceField: DatumChange {
    private let excluded: Set<ExactString>
    private let included: Set<ExactString>
    private var renames: [ExactString: String] = [:]
    private let withDefaults: Bool
    private var dropped = FieldNames([])
    private var keptOrRenamed = FieldNames([])
    private var plans = SchemaCache<(schema: ConnectSchema, kept: [Int])>()

    init(_ settings: SettingsReader) {
        func names(_ name: String, formerly old: String, _ documentation: String) -> [String] {
            let current = settings.list(name, documentation)
            let former = settings.list(old, "The former name of \(name).")
            if !current.isEmpty, !former.isEmpty {
                settings.refuse(old, "it is the former name of \(name), which is given too")
            }
            return current + former
        }
        let exclude = names("exclude", formerly: "blacklist", "The fields to drop.")
        let include = names("include", formerly: "whitelist", "The only fields to keep.")
        var sources: [String] = []
        excluded = Set(exclude.map(\.exact))
        included = Set(include.map(\.exact))
        withDefaults = settings.replacesNullWithDefault
        for entry in settings.list("renames", "Pairs such as old:new.") {
            let pieces = entry.pieces(between: ":")
            if pieces.count == 2, !pieces.contains("") {
                if renames.updateValue(pieces[1], forKey: pieces[0].exact) != nil {
                    settings.refuse("renames", "it names a field twice")
                }
                sources.append(pieces[0])
            } else {
                settings.refuse("renames", "it must be a list of OLD:NEW")
            }
        }
        // Beside include, no other field passes.
        dropped = settings.fieldNames(include.isEmpty ? exclude : [], hides: true)
        keptOrRenamed = settings.fieldNames(
            include + sources, beside: exclude + Array(renames.values))
    }

    init(excluding names: [String], withDefaults: Bool) {
        excluded = Set(names.map(\.exact))
        included = []
        self.withDefaults = withDefaults
    }

    func apply(_ datum: ConnectDatum) throws -> ConnectDatum {
        if datum.value.isNull { return datum }
        try dropped.check(datum)
        try keptOrRenamed.check(datum)
        guard let schema = datum.schema else {
            let kept = try datum.entries().compactMap { entry -> ConnectEntry? in
                guard let name = entry.key.text else { return included.isEmpty ? entry : nil }
                return newName(of: name).map { ConnectEntry(.string($0), entry.value) }
            }
            if !renames.isEmpty { try kept.requireDistinctNames() }
            return ConnectDatum(nil, .map(kept))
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

internal import ApusConnectData
internal import ApusPrimitives

/// Kafka's `ValueToKey`: makes a new key from fields of the value.
final class ValueToKey: RecordTransform {
    private var names: [String] = []
    private let mapOrder: [String]
    private let withDefaults: Bool
    private var spellings: FieldNames
    private var plans = SchemaCache<(schema: ConnectSchema, positions: [Int])>()

    init(_ settings: SettingsReader) {
        for name in settings.names("fields", "The fields of the key.")
        where !names.contains(exactly: name) {
            names.append(name)
        }
        spellings = settings.fieldNames(names)
        mapOrder = Self.inOrderOfHashMap(names)
        withDefaults = settings.replacesNullWithDefault
    }

    func apply(_ record: ConnectRecord) throws -> ConnectRecord? {
        var record = record
        guard let schema = record.value.schema else {
            let entries = try record.value.entries()
            try spellings.check(record.value)
            record.key = ConnectDatum(
                nil, .map(mapOrder.map { ConnectEntry(.string($0), entries[name: $0]) }))
            return record
        }
        let values = try record.value.fieldValues(withDefaults: withDefaults)
        let plan = try plans.value(for: schema) {
            let positions = try names.map(schema.requiredIndex)
            return (
                ConnectSchema(.structure, fields: positions.map { schema.fields[$0] }), positions
            )
        }
        record.key = ConnectDatum(plan.schema, .structure(plan.positions.map { values[$0] }))
        return record
    }

    /// A key's bytes choose its partition, so a key without a schema must have its fields in the order that Java gives them.
    private static func inOrderOfHashMap(_ names: [String]) -> [String] {
        var buckets = 1
        while buckets * 3 < names.count * 4 { buckets *= 2 }
        func bucket(_ name: String) -> Int {
            let hash = name.utf16.reduce(UInt32(0)) { $0 &* 31 &+ UInt32($1) }
            return Int(hash ^ hash >> 16) % buckets
        }
        return names.indices.sorted { (bucket(names[$0]), $0) < (bucket(names[$1]), $1) }.map {
            names[$0]
        }
    }
}

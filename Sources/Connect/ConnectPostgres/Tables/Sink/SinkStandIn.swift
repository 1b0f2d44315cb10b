internal import ApusConnectData
internal import ApusPrimitives

/// Recognises the values that Debezium makes up, apart from its placeholder. It gives a type's zero as the default of a
/// column whose default is computed, and as the value of a required column that a deletion does not have.
enum SinkStandIn {
    /// What the texts of the zeros begin with. The epoch may have been read in any zone.
    private static let beginnings = [
        "1970-01-01", "1969-12-31", "00:00:00", "P0Y0M0DT0H0M0S",
        "00000000-0000-0000-0000-000000000000",
    ]

    static func isZero(_ datum: ConnectDatum) -> Bool {
        let type = SinkType(datum.schema)
        switch datum.value {
        case .boolean(let flag): return !flag
        case .integer(let number):
            guard case .timestamp(let unit) = type else { return number == 0 }
            return number.magnitude < UInt64(86_400 * unit)
        case .float(let number): return number == 0
        case .double(let number): return number == 0
        case .string(let text) where type == .plain:
            return text.utf8.allSatisfy { "0.".utf8.contains($0) }
        case .string(let text):
            return text.isEmpty || text == "{}" || beginnings.contains { text.hasPrefix($0) }
        case .bytes(let bytes): return bytes.array.allSatisfy { $0 == 0 }
        case .array(let elements): return elements.isEmpty
        case .map(let entries): return entries.isEmpty
        // A point and a decimal have their numbers first.
        case .structure(let values): return values.prefix(2).allSatisfy { isZero(.init(nil, $0)) }
        default: return false
        }
    }

    /// Whether it is what a deletion has for a column outside the replica identity.
    static func mayBeMissing(_ datum: ConnectDatum) -> Bool {
        datum.value.isNull || datum.value == datum.schema?.parts.defaultValue
            || datum.schema?.isOptional != true && isZero(datum)
    }
}

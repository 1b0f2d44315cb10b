internal import ApusConnectData

/// What a transform works on. The raw values end the names of Kafka's classes, as in `Cast$Key`.
enum RecordPart: String, CaseIterable {
    case key = "Key"
    case value = "Value"
}

extension ConnectRecord {
    subscript(part: RecordPart) -> ConnectDatum {
        get { part == .key ? key : value }
        set { if part == .key { key = newValue } else { value = newValue } }
    }
}

/// A change of a key or a value that needs nothing else of the record. Used by one task.
protocol DatumChange: AnyObject {
    func apply(_ datum: ConnectDatum) throws -> ConnectDatum
}

/// Applies a change to one part of each record.
final class PartTransform: RecordTransform {
    private let change: any DatumChange
    private let part: RecordPart

    init(_ change: any DatumChange, _ part: RecordPart) {
        self.change = change
        self.part = part
    }

    func apply(_ record: ConnectRecord) throws -> ConnectRecord? {
        var record = record
        record[part] = try change.apply(record[part])
        return record
    }
}

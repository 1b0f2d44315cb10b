internal import ApusLogEngine
internal import ApusLogInspection
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// How the things in a log look in a dump.
protocol DumpForm {
    /// Begins the things of one file.
    func begin(file path: String)
    func write(_ record: Record, of partition: TopicPartition?)
    func write(
        _ control: ControlRecord, _ record: Record, _ header: RecordBatchHeader,
        of partition: TopicPartition?)
    /// A record of the metadata log, in the version in which it was written.
    func write(
        _ metadata: MetadataRecord, version: Int16, _ record: Record, of partition: TopicPartition?)
    func write(_ header: RecordBatchHeader, at position: Int, of partition: TopicPartition?)
    /// Anything but batches and damage.
    func write(_ item: InspectedItem)
}

extension MetadataRecord {
    /// What Kafka calls the kind.
    var name: String { "\(type(of: body))" }
}

extension ControlRecord {
    /// What is in one of the quorum's own; nil for others.
    var content: Any? {
        switch self {
        case .leaderChange(let change): change
        case .kraftVersion(let version): version
        case .voters(let voters): voters
        case .snapshotHeader(let timestamp): timestamp
        case .endTransaction, .snapshotFooter, .unknown: nil
        }
    }

    /// A word for the kind.
    var name: String {
        switch self {
        case .endTransaction(.commit, _): "commit"
        case .endTransaction(.abort, _): "abort"
        case .leaderChange: "leaderChange"
        case .snapshotHeader: "snapshotHeader"
        case .snapshotFooter: "snapshotFooter"
        case .kraftVersion: "kraftVersion"
        case .voters: "voters"
        case .unknown(let type, _): "type \(type)"
        }
    }
}

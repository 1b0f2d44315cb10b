internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusSettings

/// What the log directories of a node say of its cluster, before anything opens them.
struct ClusterTraces {
    enum Finding {
        /// The node belongs to a cluster, or did: it goes on, or cannot be started.
        case member
        /// It was formatted, and has taken part in nothing since. It may have done so with an earlier disk.
        case formatted
        /// It belongs to a cluster, and has its log without `quorum-state`: a voter has forgotten its votes.
        case voteless
        /// Nothing is there but ids, perhaps, and a founding that was cut short.
        case nothing
        /// It belongs to this cluster, and its metadata log is gone. A voter has forgotten its votes.
        case forgotten(clusterID: String)
    }

    let finding: Finding

    init(
        _ configuration: BrokerConfiguration, files: any FileSystem
    ) throws {
        let home = configuration.metadataLogDirectory
        let log = "\(home)/\(MetadataLog.partition)"
        var clusterID: String?
        for directory in configuration.logDirectories {
            switch try MetaProperties.read(in: directory, files: files) {
            case .nothing, .unclaimed: break
            case .valid(let meta): clusterID = meta.clusterID
            // Whatever it said, it was somebody's.
            case .damaged, .unreadable:
                finding = .member
                return
            }
        }
        let names = try files.attributes(log) == nil ? [] : try files.list(log)
        let founding = SnapshotID.founding.fileName
        let hasRecords = try MetadataLog.hasRecords(in: log, files)
        let hasVotes = names.contains(MetadataLog.electionFile)
        let hasSnapshot = names.contains { $0 != founding && SnapshotID(fileName: $0) != nil }
        // Kafka's format step leaves this file, and none beside the log.
        let isFormatted = try files.attributes("\(home)/bootstrap.checkpoint") != nil
        if !hasVotes, hasRecords || hasSnapshot {
            finding = .voteless
        } else if hasRecords || hasSnapshot {
            finding = .member
        } else if hasVotes {
            let election = MetadataLog.election(besideLogIn: home, files)
            finding = election?.epoch == .zero ? .formatted : .member
        } else if isFormatted {
            finding = .formatted
        } else if let clusterID {
            finding = names.contains(founding) ? .member : .forgotten(clusterID: clusterID)
        } else {
            finding = .nothing
        }
    }
}

internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// Tells whether a directory belongs to a broker that has peers. A store must not write there: the
/// broker would come back with other records than its peers, at the same offsets and leader epoch.
///
/// | the directory has | member |
/// |---|---|
/// | a `meta.properties` that `LogStore.detach` has written | no |
/// | a metadata log | if another broker is registered in it |
/// | no `meta.properties` and no metadata log | no |
/// | a `meta.properties`, and its metadata log is elsewhere or damaged | yes, unless a single node has adopted a store there |
struct ClusterMembership {
    private static let fileName = "meta.properties"
    /// Brokers refuse a directory with any other version than 1.
    private static let detachedVersion = "detached"
    /// The API keys of `RegisterBrokerRecord` and `UnregisterBrokerRecord`. Both begin with the broker's id.
    private static let (register, unregister): (UInt32, UInt32) = (0, 1)

    let path: String
    let files: any FileSystem

    private var propertiesPath: String { path + "/" + Self.fileName }

    /// Reads all of the metadata log, if there is one.
    ///
    /// - Precondition: the caller holds the directory's lock.
    func isMember() throws(LogStoreError) -> Bool {
        do throws(FileError) {
            let properties = try readProperties()
            func value(_ key: String) -> String? { properties?.last { $0.key == key }?.value }
            if value("version") == Self.detachedVersion { return false }
            if let brokers = try registeredBrokers() {
                guard let node = value("node.id").flatMap({ Int32($0) }) else {
                    return brokers.count > 1
                }
                return brokers.contains { $0 != node }
            }
            if properties == nil { return false }
            // Only the brokers of a cluster probe their disks.
            if try files.attributes(path + "/" + LogDirectory.probeName) != nil { return true }
        } catch {
            throw LogStoreError(error)
        }
        return try !TopicCatalog.read(in: path, files).lines.contains { $0.cluster != nil }
    }

    /// Replaces `meta.properties` in one step. Its lines stay in it as comments.
    ///
    /// - Precondition: the caller holds the directory's lock.
    func detach() throws(FileError) {
        let earlier = (try readProperties() ?? []).map {
            "# \($0.key)=\($0.value)".printable + "\n"
        }
        let text =
            "# LogStore.detach has taken this directory out of its cluster. It must not rejoin it.\n"
            + earlier.joined() + "version=\(Self.detachedVersion)\n"
        try files.replaceDurably(propertiesPath, with: Bytes(text), directory: path)
    }

    private func readProperties() throws(FileError) -> [Property]? {
        guard try files.attributes(propertiesPath) != nil else { return nil }
        let text = try files.readAll(propertiesPath, limit: CheckpointText.sizeLimit).text ?? ""
        return PropertiesFile.parse(text, name: propertiesPath).properties
    }

    /// nil if the directory has no metadata log that can be read whole.
    private func registeredBrokers() throws(FileError) -> Set<Int32>? {
        let directory = "\(path)/\(PartitionDirectoryName.metadataTopic)-0"
        guard try files.attributes(directory)?.kind == .directory else { return nil }
        let layout = try PartitionLayout(directory, files: files)
        let snapshot = layout.metadataSnapshots.suffix(1).map { directory + "/" + $0 }
        var brokers: Set<Int32> = []
        // Segments may begin before the snapshot ends. Replaying those records again does no harm.
        for file in snapshot + layout.segments.map(\.log) {
            var reader = try BatchReader(file, files: files)
            while reader.position < reader.size {
                guard case .batch(let batch, _) = try reader.next(),
                    (try? Self.replay(batch, into: &brokers)) != nil
                else { return nil }
            }
        }
        return brokers
    }

    private static func replay(_ batch: RecordBatch, into brokers: inout Set<Int32>) throws {
        if batch.header.attributes.isControl { return }
        var records = try batch.records(
            decompressionLimit: LogConfiguration.defaultDecompressionLimit)
        while let record = try records.next() {
            // The frame's version, the record's API key, and the record's version.
            var value = ByteReader(record.value ?? .empty)
            _ = try value.readUnsignedVarint()
            let key = try value.readUnsignedVarint()
            _ = try value.readUnsignedVarint()
            if key == register { brokers.insert(try value.readInt32()) }
            if key == unregister { brokers.remove(try value.readInt32()) }
        }
    }
}

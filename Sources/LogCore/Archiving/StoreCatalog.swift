internal import ApusArchive
internal import ApusObjectStorage
internal import ApusPrimitives

/// A store at one moment between two transactions: its topics, and the head of each partition. Cursors are
/// records of `__cursors`, so they are of the same moment. A restore reads the newest catalog.
///
/// Layout: the time (8), `apus-topics` with its length (4), and the entries as in `ArchiveLedger`.
struct StoreCatalog: Sendable {
    let time: Timestamp
    let topics: TopicCatalog
    /// Ascending by partition.
    let entries: [ArchiveLedger.Entry]

    /// Whether a restore would give the same store.
    func matches(_ other: StoreCatalog) -> Bool {
        topics == other.topics
            && entries.elementsEqual(other.entries) {
                $0.partition == $1.partition && $0.head == $1.head
            }
    }

    func sealed(key: String) -> Bytes {
        var writer = ByteWriter()
        writer.write(time.rawValue)
        writer.write(bytes: topics.encoded, compact: false)
        entries.write(into: &writer)
        return ArchiveSeal.seal(writer.finish(), as: .storeCatalog, key: key)
    }
}

extension StoreCatalog {
    func upload(as role: CatalogListing.Role, _ name: CatalogName, to connection: ArchiveConnection)
        throws(LogStoreError)
    {
        let key = role.key(name)
        try connection.request { $0.put(key, ObjectData(bytes: sealed(key: key)), then: $1) }
    }

    /// Downloads the first object of a catalog that is neither missing nor damaged; nil if there is none.
    static func sound(
        _ name: CatalogName, as roles: [CatalogListing.Role] = CatalogListing.Role.allCases,
        from connection: ArchiveConnection
    ) throws(LogStoreError) -> StoreCatalog? {
        for role in roles {
            let found = try connection.unlessDamaged { () throws(LogStoreError) in
                try StoreCatalog(key: role.key(name), from: connection)
            }
            if let found { return found }
        }
        return nil
    }

    private init?(key: String, from connection: ArchiveConnection) throws(LogStoreError) {
        let bytes: Bytes? = try connection.request { store, then in
            store.get(key, range: 0..<ArchiveLedger.sizeLimit) { result in
                if case .failure(let error) = result, error.kind == .missing {
                    return then(.success(nil))
                }
                then(result.map { $0.bytes })
            }
        }
        guard let bytes else { return nil }
        let topicBytes: Bytes
        do throws(ArchiveError) {
            (time, topicBytes, entries) = try ArchiveSeal.decode(bytes, as: .storeCatalog, key: key)
            {
                (reader) throws(DecodeError) in
                (
                    Timestamp(try reader.readInt64()), try reader.readBytes(compact: false),
                    try [ArchiveLedger.Entry](from: &reader)
                )
            }
        } catch {
            throw connection.translate(error)
        }
        topics = try TopicCatalog(decoding: topicBytes, file: connection.location + "/" + key)
    }
}

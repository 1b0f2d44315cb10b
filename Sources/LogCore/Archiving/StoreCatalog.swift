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
    /// Downloads a catalog. Returns nil if there is none with that name.
    init?(_ name: CatalogName, from connection: ArchiveConnection) throws(LogStoreError) {
        let key = ArchiveLedger.keys.catalog(name)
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

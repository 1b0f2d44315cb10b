internal import ApusArchive
internal import ApusClusterArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Stands between a server and its bucket, and makes the server's calls wrong.
struct SabotagedStore: ObjectStore {
    private let inner: any ObjectStore
    private let sabotage: Sabotage
    private let bucket: SimulatedBucket

    init(_ inner: any ObjectStore, _ sabotage: Sabotage, _ bucket: SimulatedBucket) {
        (self.inner, self.sabotage, self.bucket) = (inner, sabotage, bucket)
    }

    var location: String { inner.location }

    func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        // The key up to the random part of its name.
        let stem = key.dropLast(key.split(separator: "/").last?.drop { $0 != "-" }.count ?? 0)
        if sabotage == .reusedNames, key.hasSuffix(".manifest"),
            let earlier = bucket.keys(under: stem + "-").first(where: { $0.hasSuffix(".manifest") })
        {
            inner.put(earlier, data) { _ in }
        }
        inner.put(key, data, then: then)
    }

    func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        inner.get(key, range: range) { [sabotage] result in
            then(result.map { sabotage == .shortRestore ? Self.shortened($0, key) : $0 })
        }
    }

    func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>
    ) {
        inner.list(prefix: prefix, isShallow: isShallow, after: token) { [sabotage] result in
            guard sabotage == .hastySweep, var page = try? result.get() else { return then(result) }
            for index in page.entries.indices { page.entries[index].modified = 0 }
            then(.success(page))
        }
    }

    func delete(_ key: String, then: @escaping Completion<Void>) {
        if sabotage == .idleSweep, key.hasSuffix(".manifest") { return then(.success(())) }
        inner.delete(key, then: then)
    }

    /// A catalog in which each archive lacks its first record. Other objects stay as they are.
    private static func shortened(_ data: ObjectData, _ key: String) -> ObjectData {
        guard var catalog = try? Catalog(ArchiveSeal.open(data.bytes, as: .catalog, key: key))
        else { return data }
        catalog.topics = catalog.topics.map { values in
            values.map { value in
                guard case .archiveHead(var head)? = try? MetadataRecord.decode(value).record else {
                    return value
                }
                head.startOffset += 1
                return MetadataRecord.archiveHead(head).encoded()
            }
        }
        return ObjectData(bytes: ArchiveSeal.seal(catalog.encoded, as: .catalog, key: key))
    }
}

/// A leader knows no earlier epoch than its own, as if eviction had taken them.
final class EvictedEpochs: Tampering {
    func change(_ payloads: [Payload], to request: TamperedRequest) throws(DecodeError) -> [Payload]
    {
        guard try request.read(OffsetForLeaderEpochRequest.self)?.replicaId == -1 else {
            return payloads
        }
        return try request.rewrite(OffsetForLeaderEpochResponse.self, payloads) { response in
            for topic in response.topics.indices {
                for index in response.topics[topic].partitions.indices {
                    response.topics[topic].partitions[index].endOffset = -1
                }
            }
        }
    }
}

/// A fetch gets only the aborts whose markers are among its own records, as if it searched one piece.
final class NearAborts: Tampering {
    func change(_ payloads: [Payload], to request: TamperedRequest) throws(DecodeError) -> [Payload]
    {
        guard try request.read(FetchRequest.self)?.isolationLevel == 1 else { return payloads }
        return try request.rewrite(FetchResponse.self, payloads) { response in
            response.changePartitions { _, partition in
                guard case .bytes(let bytes)? = partition.records else { return }
                let ended = ArchivedLog.Batch.all(in: bytes).filter { $0.commits == false }.map(
                    \.producer.id.rawValue)
                partition.abortedTransactions?.removeAll { !ended.contains($0.producerId) }
            }
        }
    }
}

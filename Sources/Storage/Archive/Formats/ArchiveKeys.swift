package import ApusObjectStorage
package import ApusPrimitives
package import ApusRecordFormat

/// The keys of one folder in an object store.
///
///     <folder>/identity
///     <folder>/catalogs/<number>-<token>
///     <folder>/logs/<archive>/<partition>/<version>-<token>.piece, .page or .manifest
package struct ArchiveKeys: Sendable, Hashable {
    package let folder: String

    package init(folder: String) { self.folder = folder }

    package var identity: String { folder + "/identity" }
    /// The prefix of all catalogs.
    package var catalogs: String { folder + "/catalogs/" }
    /// The prefix of all archives.
    package var logs: String { folder + "/logs/" }

    package func prefix(archive: UUID128) -> String { "\(logs)\(archive)/" }

    package func prefix(archive: UUID128, partition: PartitionIndex) -> String {
        "\(logs)\(archive)/\(partition)/"
    }

    package func catalog(_ name: CatalogName) -> String {
        catalogs + Self.text(name.number, name.token)
    }

    /// nil for any key that `catalog` does not return.
    package func catalogName(ofKey key: String) -> CatalogName? {
        guard let (number, token) = Self.parse(key.split(separator: "/").last ?? "") else {
            return nil
        }
        let name = CatalogName(number: number, token: token)
        return catalog(name).exact == key.exact ? name : nil
    }

    package func key(archive: UUID128, partition: PartitionIndex, _ name: ObjectName) -> String {
        prefix(archive: archive, partition: partition) + Self.text(name.version, name.token) + "."
            + name.kind.rawValue
    }

    /// nil for any key that `key` does not return.
    package func object(ofKey text: String)
        -> (archive: UUID128, partition: PartitionIndex, name: ObjectName)?
    {
        let parts = Array(text.split(separator: "/").suffix(3))
        guard parts.count == 3, let archive = UUID128(parts[0]), let index = Int32(parts[1]),
            let dot = parts[2].lastIndex(of: "."),
            let kind = ObjectName.Kind(rawValue: String(parts[2][dot...].dropFirst())),
            let (version, token) = Self.parse(parts[2][..<dot])
        else { return nil }
        let name = ObjectName(version: version, token: token, kind: kind)
        let partition = PartitionIndex(index)
        guard key(archive: archive, partition: partition, name).exact == text.exact else {
            return nil
        }
        return (archive, partition, name)
    }

    /// The number has leading zeros, so that a listing shows the names in order.
    private static func text(_ number: Int64, _ token: UUID128) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(10 - digits.utf8.count, 0)) + "\(digits)-\(token)"
    }

    private static func parse(_ text: Substring) -> (Int64, UUID128)? {
        let digits = text.prefix { $0 != "-" }
        guard let number = Int64(digits), let token = UUID128(text[digits.endIndex...].dropFirst())
        else { return nil }
        return (number, token)
    }

    // MARK: Identity

    package func writeIdentity(
        _ id: UUID128, to store: any ObjectStore, then: @escaping ArchiveCompletion<Void>
    ) {
        store.put(identity, ObjectData(bytes: sealed(id))) { then($0.mapError { .store($0) }) }
    }

    /// Every identity has this many bytes.
    package var identitySize: Int { sealed(.zero).count }

    private func sealed(_ id: UUID128) -> Bytes {
        var writer = ByteWriter()
        writer.write(id)
        return ArchiveSeal.seal(writer.finish(), as: .identity, key: identity)
    }

    /// Gives nil if the folder has no identity.
    package func readIdentity(
        from store: any ObjectStore, then: @escaping ArchiveCompletion<UUID128?>
    ) {
        store.get(identity, range: 0..<4096) { result in
            if case .failure(let error) = result, error.kind == .missing {
                return then(.success(nil))
            }
            then(
                Result { () throws(ArchiveError) -> UUID128? in
                    let bytes = try result.mapError { ArchiveError.store($0) }.get().bytes
                    return try ArchiveSeal.decode(bytes, as: .identity, key: identity) {
                        (reader) throws(DecodeError) in try reader.readUUID()
                    }
                })
        }
    }
}

package struct CatalogName: Sendable, Hashable, Comparable {
    package let number: Int64
    package let token: UUID128

    package init(number: Int64, token: UUID128) {
        self.number = number
        self.token = token
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.number, left.token) < (right.number, right.token)
    }
}

/// An object in a partition's archive.
package struct ObjectName: Sendable, Hashable {
    package enum Kind: String, Sendable {
        case piece, page, manifest
    }

    /// Of the head that commits it.
    package let version: Int64
    /// Random, and new for each attempt.
    package let token: UUID128
    package let kind: Kind

    package init(version: Int64, token: UUID128, kind: Kind) {
        self.version = version
        self.token = token
        self.kind = kind
    }
}

/// One partition's archive as one head describes it.
package struct PartitionArchive: Sendable {
    package let keys: ArchiveKeys
    package let partition: PartitionIndex
    package let head: ArchiveHead

    package init(_ keys: ArchiveKeys, partition: PartitionIndex, head: ArchiveHead) {
        self.keys = keys
        self.partition = partition
        self.head = head
    }

    package var prefix: String { keys.prefix(archive: head.archive, partition: partition) }

    package var manifestName: ObjectName {
        ObjectName(version: head.version, token: head.manifest, kind: .manifest)
    }

    package func key(_ name: ObjectName) -> String {
        keys.key(archive: head.archive, partition: partition, name)
    }
}

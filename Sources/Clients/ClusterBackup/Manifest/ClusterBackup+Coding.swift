internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

// The manifest's file: a signature, a version, the fields in Kafka's compact encoding, and a CRC-32C
// of all that. Version 2 adds the kept copies, version 3 the start offsets of share groups, and
// version 4 their progress.

extension ClusterBackup {
    private static let signature = Bytes("apus cluster backup\n")
    private static let versions: ClosedRange<Int16> = 1...4

    /// The manifest is intact, but this release cannot read it.
    struct LaterVersion: Error, CustomStringConvertible {
        let path: String
        var description: String { "\(path) was written by a later release of apus; use that one" }
    }

    func encoded() -> Bytes {
        var writer = ByteWriter()
        writer.write(raw: Self.signature)
        writer.write(Self.versions.upperBound)
        encodeContents(into: &writer)
        writer.write(nextKept)
        writer.write(list: kept) { writer, copy in
            writer.write(copy.number)
            writer.write(copy.keptAt.rawValue)
            copy.backup.encodeContents(into: &writer)
        }
        writer.write(UInt32(0))
        let bytes = writer.finish()
        let body = bytes.slice(0..<bytes.count - 4)
        bytes.overwrite(CRC32C.checksum(body), at: body.count)
        return bytes
    }

    private func encodeContents(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(text: clusterID)
        writer.write(time.rawValue)
        writer.write(nextFile)
        settings.encode(into: &writer)
        writer.write(list: topics) { writer, topic in
            writer.write(text: topic.name)
            writer.write(topic.id)
            writer.write(topic.replicationFactor)
            writer.write(pairs: topic.settings)
            writer.write(pairs: topic.inherited)
            writer.write(topic.copiedSince.rawValue)
            writer.write(list: topic.partitions) { self[$1].encode(into: &$0) }
        }
    }

    init(decoding bytes: Bytes, at path: String) throws {
        let body = bytes.slice(0..<max(bytes.count - 4, 0))
        guard body.count >= Self.signature.count + 2,
            body.slice(0..<Self.signature.count) == Self.signature,
            bytes.load(at: body.count, as: UInt32.self) == CRC32C.checksum(body)
        else { throw BackupFailure.damaged(path, "its checksum does not match") }
        var reader = ByteReader(body.slice(Self.signature.count..<body.count))
        let version = try reader.readInt16()
        guard Self.versions.contains(version) else { throw LaterVersion(path: path) }
        do { self = try Self.read(version: version, from: &reader) } catch {
            throw BackupFailure.damaged(path, "\(error)")
        }
    }

    private static func read(version: Int16, from reader: inout ByteReader) throws -> Self {
        var backup = try Self(version, from: &reader)
        if version >= 2 {
            backup.nextKept = try reader.readUInt32()
            backup.kept = try reader.readList {
                try KeptCopy(
                    number: $0.readUInt32(), keptAt: Timestamp($0.readInt64()),
                    backup: ClusterBackup(version, from: &$0))
            }
        }
        try reader.expectEnd()
        return backup
    }

    private init(_ version: Int16, from reader: inout ByteReader) throws {
        let id = try reader.readUUID()
        self.init(id: id, clusterID: try reader.readText())
        time = Timestamp(try reader.readInt64())
        nextFile = try reader.readUInt32()
        settings = try ClusterSettings(from: &reader)
        for _ in 0..<(try reader.readCount(compact: true)) {
            var topic = try Topic(
                name: reader.readText(), id: reader.readUUID(), partitionCount: 0,
                replicationFactor: reader.readInt16(), settings: reader.readPairs(),
                inherited: reader.readPairs(), copiedSince: Timestamp(reader.readInt64()))
            let stored = try reader.readList { try Partition(version, from: &$0) }
            topic.partitionCount = Int32(clamping: stored.count)
            partitions.merge(zip(topic.partitions, stored)) { $1 }
            topics.append(topic)
        }
    }
}

extension ClusterBackup.Partition {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(start.rawValue)
        writer.write(end.rawValue)
        writer.write(lastBatch?.offset.rawValue ?? -1)
        writer.write(lastBatch?.checksum ?? 0)
        writer.write(list: files) { writer, file in
            writer.write(file.number)
            writer.write(UInt32(file.size))
            writer.write(file.checksum)
            writer.write(file.end.rawValue)
        }
        writer.write(list: excluded.sorted { $0.key < $1.key }) { writer, entry in
            writer.write(entry.key.rawValue)
            writer.write(entry.value.rawValue)
        }
        writer.write(list: shareStarts.sorted { $0.key < $1.key }) { writer, entry in
            writer.write(text: entry.key.text)
            writer.write(entry.value.offset.rawValue)
            writer.write(bytes: entry.value.progress.bytes, compact: true)
        }
    }

    fileprivate init(_ version: Int16, from reader: inout ByteReader) throws {
        self.init()
        start = Offset(try reader.readInt64())
        end = Offset(try reader.readInt64())
        let last = try ClusterBackup.BatchIdentity(
            offset: Offset(reader.readInt64()), checksum: reader.readUInt32())
        lastBatch = last.offset < .zero ? nil : last
        files = try reader.readList {
            try ClusterBackup.RecordFile(
                number: $0.readUInt32(), size: Int($0.readUInt32()), checksum: $0.readUInt32(),
                end: Offset($0.readInt64()))
        }
        let entries = try reader.readList {
            try (ProducerID($0.readInt64()), Offset($0.readInt64()))
        }
        excluded = Dictionary(entries) { $1 }
        if version < 3 { return }
        let starts = try reader.readList { reader in
            let (group, offset) = try (reader.readText().exact, Offset(reader.readInt64()))
            let progress = version < 4 ? .empty : try reader.readBytes(compact: true)
            return (group, CommittedOffset(offset: offset, progress: ShareProgress(progress)))
        }
        shareStarts = Dictionary(starts) { $1 }
    }
}

extension ClusterSettings {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(pairs: allBrokers)
        writer.write(list: groups) { writer, group in
            writer.write(text: group.id)
            writer.write(pairs: group.settings)
        }
        writer.write(list: quotas) { writer, quota in
            writer.write(list: quota.entity.sorted { $0.key < $1.key }) { writer, part in
                writer.write(text: part.key)
                writer.write(string: part.value, compact: true)
            }
            writer.write(text: quota.name)
            writer.write(quota.value)
        }
        writer.write(list: acls) { writer, acl in
            writer.write(acl.resource.rawValue)
            writer.write(acl.pattern.rawValue)
            writer.write(acl.operation.rawValue)
            writer.write(acl.permission.rawValue)
            for text in [acl.name, acl.principal, acl.host] { writer.write(text: text ?? "") }
        }
        writer.write(list: secrets) { $0.write(text: $1) }
    }

    fileprivate init(from reader: inout ByteReader) throws {
        self.init()
        allBrokers = try reader.readPairs()
        groups = try reader.readList { try Group(id: $0.readText(), settings: $0.readPairs()) }
        quotas = try reader.readList { reader in
            let parts = try reader.readList {
                try ($0.readText(), $0.readNullableString(compact: true))
            }
            return try Quota(
                entity: Dictionary(parts) { $1 }, name: reader.readText(),
                value: reader.readFloat64())
        }
        acls = try reader.readList { reader in
            var acl = ACL()
            acl.resource = ACL.Resource(rawValue: try reader.readInt8()) ?? .unknown
            acl.pattern = ACL.Pattern(rawValue: try reader.readInt8()) ?? .unknown
            acl.operation = ACL.Operation(rawValue: try reader.readInt8()) ?? .unknown
            acl.permission = ACL.Permission(rawValue: try reader.readInt8()) ?? .unknown
            acl.name = try reader.readText()
            acl.principal = try reader.readText()
            acl.host = try reader.readText()
            return acl
        }
        secrets = try reader.readList { try $0.readText() }
    }
}

extension ByteWriter {
    fileprivate mutating func write(text: String) { write(string: text, compact: true) }

    fileprivate mutating func write<Element>(
        list: [Element], _ each: (inout ByteWriter, Element) -> Void
    ) {
        write(elementCount: list.count, compact: true)
        for element in list { each(&self, element) }
    }

    fileprivate mutating func write(pairs: [String: String]) {
        write(list: pairs.sorted { $0.key < $1.key }) { writer, pair in
            writer.write(text: pair.key)
            writer.write(text: pair.value)
        }
    }
}

extension ByteReader {
    fileprivate mutating func readText() throws -> String { try readString(compact: true) }

    fileprivate mutating func readList<Element>(
        _ each: (inout ByteReader) throws -> Element
    ) throws -> [Element] {
        var list: [Element] = []
        for _ in 0..<(try readCount(compact: true)) { list.append(try each(&self)) }
        return list
    }

    fileprivate mutating func readPairs() throws -> [String: String] {
        Dictionary(try readList { try ($0.readText(), $0.readText()) }) { $1 }
    }
}

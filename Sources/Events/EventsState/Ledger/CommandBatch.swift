internal import ApusPrimitives

/// One record of the commands' topic: all that one instance had to say at one moment. It counts as a whole or not at all.
/// Without entries it is only a barrier for reads.
struct CommandBatch: Sendable {
    enum Kind: UInt8 {
        case plain
        /// Asks for a snapshot of the state after this batch.
        case checkpoint
        /// Only proves that the partition's leader can commit.
        case probe
        /// Ends a history. `recover` writes it.
        case restart
    }

    /// "APSC"
    private static let magic: UInt32 = 0x4150_5343
    private static let format: UInt8 = 1
    /// The most bytes of one command. A batch is closed before it has more, so it fits a broker's default limit.
    static let sizeLimit = 512 << 10

    var kind: Kind
    /// `Ledger.history` as the writer knows it.
    var history: UInt64 = 0
    /// Random for each run of an instance.
    var writer: UInt64
    /// Rises with each batch of the writer. A batch that is sent again keeps it.
    var sequence: Int64 = 0
    /// The writer has applied the log up to here, and has not met this batch.
    var seen: Int64 = 0
    /// The writer's `rememberedIDs`. It is in the log so that all instances forget the same ids.
    var idLimit: Int64 = 0
    /// What `Entry.encoded` has returned, one after the other.
    var entries = Bytes.empty

    var encoded: Bytes {
        var output = ByteWriter(capacity: entries.count + 64)
        output.write(Self.magic)
        output.write(Self.format)
        output.write(kind.rawValue)
        output.write(history)
        output.write(writer)
        for number in [sequence, seen, idLimit] { output.writeVarlong(number) }
        output.write(raw: entries)
        return output.finish()
    }
}

extension CommandBatch {
    private struct UnknownFormat: Error, CustomStringConvertible {
        let description = "a later version of Apus has written it"
    }

    /// nil for a record that no instance has written.
    init?(_ value: Bytes) throws {
        var input = ByteReader(value)
        guard (try? input.readUInt32()) == Self.magic else { return nil }
        guard try input.readInteger(UInt8.self) == Self.format,
            let kind = Kind(rawValue: try input.readInteger(UInt8.self))
        else { throw UnknownFormat() }
        self.kind = kind
        history = try input.readInteger(UInt64.self)
        writer = try input.readInteger(UInt64.self)
        sequence = try input.readVarlong()
        seen = try input.readVarlong()
        idLimit = try input.readVarlong()
        entries = try input.readBytes(count: input.remaining)
    }

    /// Each entry, with the bytes of its command if it is one.
    func forEachEntry(_ visit: (Entry, Bytes) throws -> Void) throws {
        var input = ByteReader(entries)
        while input.remaining > 0 {
            let details = try input.readBytes(compact: true)
            let entry =
                details.isEmpty ? Entry.plainCommand : try CBOR.decode(Entry.self, from: details)
            try visit(entry, try input.readBytes(compact: true))
        }
    }
}

/// One call of an instance. The names of its cases and fields are stored.
enum Entry: Sendable, Codable {
    struct Identity: Sendable, Codable {
        let name: Name
        let time: Int64
    }

    struct Fence: Sendable, Codable {
        let lease: Name
        let number: Int64
    }

    case command(id: Identity?, fence: Fence?)
    /// Takes a lease that is free or still has the revision `replacing`, or renews the token's own.
    case claim(lease: Name, token: UInt64, milliseconds: Int64, replacing: Int64?)
    case release(lease: Name, token: UInt64)
    /// Announces a snapshot that has been written and read back.
    case snapshot(stored: StoredSnapshot)

    static let plainCommand = Entry.command(id: nil, fence: nil)

    /// Whether applying it twice is as good as once.
    var isRepeatable: Bool { if case .command(nil, _) = self { false } else { true } }

    func encoded(command: Bytes = .empty) throws -> Bytes {
        var output = ByteWriter(capacity: command.count + 8)
        output.write(bytes: isPlain ? .empty : try CBOR.encode(self), compact: true)
        output.write(bytes: command, compact: true)
        return output.finish()
    }

    private var isPlain: Bool { if case .command(nil, nil) = self { true } else { false } }
}

/// A snapshot, and where it is.
struct StoredSnapshot: Sendable, Codable {
    /// The offset after the last batch that it contains.
    let position: Int64
    /// The id of the snapshots' topic, and the offset of its first record there.
    let topicID: String
    let firstOffset: Int64
    let writer: UInt64
    let size: Int
    /// Of the program's state alone.
    let digest: Digest
    /// Whether its writer has found the latest snapshot gone. The topic's offsets may have gone back then.
    var replacesLost = false
}

/// Tells bytes apart that differ by accident.
struct Digest: Sendable, Codable, Hashable {
    let size: Int
    let checksum: UInt32
}

extension Digest {
    init(of bytes: Bytes) { self.init(size: bytes.count, checksum: CRC32C.checksum(bytes)) }
}

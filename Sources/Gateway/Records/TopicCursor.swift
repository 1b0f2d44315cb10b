internal import ApusPrimitives

/// Where a reader is in a topic. It holds all that any gateway needs to go on, and grants no right.
///
/// Its text is Base64 for URLs of: a format byte, the topic's id, each partition's next offset as a varint, and a
/// CRC-32C of these. So it begins with a letter, and cannot be taken for a time.
struct TopicCursor: Equatable, Sendable {
    /// More would make the text too long for a URL.
    static let partitionLimit = 500
    private static let format: UInt8 = 1

    let topicID: TopicID
    /// By partition.
    let offsets: [Int64]

    init(topicID: TopicID, offsets: [Int64]) { (self.topicID, self.offsets) = (topicID, offsets) }

    /// Nil if the text is damaged, or not a cursor.
    init?(_ text: String) {
        guard let bytes = Base64.decodeURL(text.utf8).map({ Bytes($0) }), bytes.count > 21 else {
            return nil
        }
        let content = bytes.slice(0..<bytes.count - 4)
        guard bytes.load(at: content.count, as: UInt32.self) == CRC32C.checksum(content),
            content[0] == Self.format
        else { return nil }
        var reader = ByteReader(content.slice(1..<content.count))
        guard let id = try? reader.readUUID() else { return nil }
        var offsets: [Int64] = []
        while reader.remaining > 0 {
            guard offsets.count < Self.partitionLimit,
                let number = try? reader.readUnsignedVarlong(),
                let offset = Int64(exactly: number)
            else { return nil }
            offsets.append(offset)
        }
        self.init(topicID: id, offsets: offsets)
    }

    var text: String {
        var content = ByteWriter()
        content.write(Self.format)
        content.write(topicID)
        for offset in offsets { content.writeUnsignedVarlong(UInt64(clamping: offset)) }
        let bytes = content.finish()
        var whole = ByteWriter()
        whole.write(raw: bytes)
        whole.write(CRC32C.checksum(bytes))
        return Base64.encodeURL(whole.finish())
    }
}

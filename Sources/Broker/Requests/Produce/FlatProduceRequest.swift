internal import ApusPrimitives
internal import ApusWireProtocol

/// A `ProduceRequest` that stays in its frame: it is checked once, and then walked without building arrays.
///
/// This repeats the layout of `00_Produce.wire` by hand. `FlatProduceTests` holds it against the generated code, in every version.
struct FlatProduceRequest: Sendable {
    struct Topic: Sendable {
        /// Where its name is in the frame. Empty from version 13 on.
        fileprivate var name = 0..<0
        /// Zero before version 13.
        fileprivate(set) var id = UUID128.zero
        fileprivate(set) var batchCount = 0
        /// Where its first batch begins.
        fileprivate(set) var batches = 0
    }

    let frame: Bytes
    let version: Int16
    let transactionalID: String?
    let acks: Int16
    let timeoutMs: Int32
    let topicCount: Int
    /// Where the first topic begins.
    let topics: Int
    /// Of all topics together.
    let batchCount: Int
    let nameBytes: Int
    /// Whether there is at most one topic, and its partitions ascend.
    private let ascends: Bool
    private let start: Int

    private var isCompact: Bool { version >= 9 }
}

extension FlatProduceRequest {
    /// Takes and refuses the same bytes as `ProduceRequest`, and counts the same elements.
    ///
    /// - Precondition: `ProduceRequest` has the version.
    init(from reader: inout ByteReader, version: Int16) throws(DecodeError) {
        let compact = version >= 9
        let start = reader.position
        let transactionalID = try reader.readNullableString(compact: compact)
        let acks = try reader.readInt16()
        let timeoutMs = try reader.readInt32()
        let topicCount = try reader.readCount(compact: compact)
        let topics = reader.position
        var (batchCount, nameBytes, ascends) = (0, 0, topicCount <= 1)
        for _ in 0..<topicCount {
            if version < 13 {
                nameBytes += try reader.skipName(compact)
            } else {
                _ = try reader.readUUID()
            }
            let count = try reader.readCount(compact: compact)
            batchCount += count
            var last = Int.min
            for _ in 0..<count {
                let index = Int(try reader.readInt32())
                if index <= last { ascends = false }
                last = index
                let length = try reader.readRecordsLength(compact)
                if length != -1 { try reader.skip(length) }
                if compact { try reader.skipTaggedFields() }
            }
            if compact { try reader.skipTaggedFields() }
        }
        if compact { try reader.skipTaggedFields() }
        // All at once: a large struct that is filled field by field is copied when it is returned.
        self.init(
            frame: reader.bytes, version: version, transactionalID: transactionalID, acks: acks,
            timeoutMs: timeoutMs, topicCount: topicCount, topics: topics, batchCount: batchCount,
            nameBytes: nameBytes, ascends: ascends, start: start)
    }

    /// Copies the records.
    init(_ request: ProduceRequest, version: Int16) {
        var reader = ByteReader(request.encoded(version: version))
        do { try self.init(from: &reader, version: version) } catch {
            preconditionFailure("an encoded request cannot be read: \(error)")
        }
    }

    /// The same request with its arrays. It shares the records.
    func decoded() -> ProduceRequest {
        var reader = ByteReader(frame.slice(start..<frame.count))
        do { return try ProduceRequest(from: &reader, version: version) } catch {
            preconditionFailure("a checked request cannot be read: \(error)")
        }
    }

    // MARK: Walking

    /// - Parameter position: `topics`, or what `endTopic` has left.
    @inline(__always) func topic(at position: Int) -> Topic {
        var (topic, position) = (Topic(), position)
        if version >= 13 {
            topic.id = UUID128(
                high: frame.load(at: position, as: UInt64.self),
                low: frame.load(at: position + 8, as: UInt64.self))
            position += 16
        } else {
            let count = length(Int16.self, at: &position)
            topic.name = position..<position + count
            position += count
        }
        topic.batchCount = length(Int32.self, at: &position)
        topic.batches = position
        return topic
    }

    /// Valid UTF-8.
    @inline(__always) func name(of topic: Topic) -> Bytes { frame.slice(topic.name) }

    /// Reads a batch and moves past it. Null records are empty.
    @inline(__always) func batch(at position: inout Int) -> (index: Int32, records: Bytes) {
        let index = frame.load(at: position, as: Int32.self)
        position += 4
        let count = max(length(Int32.self, at: &position), 0)
        let records = frame.slice(position..<position + count)
        position += count
        skipTaggedFields(at: &position)
        return (index, records)
    }

    /// Moves from the end of a topic's last batch to the next topic.
    @inline(__always) func endTopic(at position: inout Int) { skipTaggedFields(at: &position) }

    @inline(__always) func allTopics(satisfy isWanted: (Topic) -> Bool) -> Bool {
        var position = topics
        for number in 0..<topicCount {
            let topic = topic(at: position)
            if !isWanted(topic) { return false }
            if number == topicCount - 1 { break }
            position = topic.batches
            for _ in 0..<topic.batchCount { _ = batch(at: &position) }
            endTopic(at: &position)
        }
        return true
    }

    var namesPartitionTwice: Bool {
        struct Name: Hashable {
            let topic: Bytes
            let topicID: UUID128
            let partition: Int32
        }
        if ascends { return false }
        var names = Set<Name>(minimumCapacity: min(batchCount, 4096))
        return !allTopics { topic in
            var position = topic.batches
            return (0..<topic.batchCount).allSatisfy { _ in
                let index = batch(at: &position).index
                return names.insert(
                    Name(topic: name(of: topic), topicID: topic.id, partition: index)
                )
                .inserted
            }
        }
    }

    @inline(__always) private func length<Width: FixedWidthInteger>(
        _: Width.Type, at position: inout Int
    ) -> Int {
        if isCompact { return varint(at: &position) - 1 }
        defer { position += MemoryLayout<Width>.size }
        return Int(frame.load(at: position, as: Width.self))
    }

    @inline(__always) private func varint(at position: inout Int) -> Int {
        var (value, shift) = (0, 0)
        while true {
            let byte = frame[position]
            position += 1
            value |= Int(byte & 0x7f) &<< shift
            if byte < 0x80 { return value }
            shift += 7
        }
    }

    @inline(__always) private func skipTaggedFields(at position: inout Int) {
        guard isCompact else { return }
        for _ in 0..<varint(at: &position) {
            _ = varint(at: &position)
            let size = varint(at: &position)
            position += size
        }
    }
}

extension ByteReader {
    /// Checks a name as `readString` does, and returns its length in bytes. Makes no string of a short one in ASCII.
    fileprivate mutating func skipName(_ compact: Bool) throws(DecodeError) -> Int {
        let start = position
        let count = compact ? Int(try readUnsignedVarint()) - 1 : Int(try readInt16())
        guard count >= 0 else {
            throw DecodeError(count == -1 ? .unexpectedNull : .negativeLength(count), at: start)
        }
        try require(count)
        var bits: UInt8 = count > ConnectionMemo.longestName ? 0x80 : 0
        if bits == 0 { for index in position..<position + count { bits |= bytes[index] } }
        if bits < 0x80 { try skip(count) } else { _ = try readText(count: count) }
        return count
    }

    /// -1 for null.
    @inline(__always) fileprivate mutating func readRecordsLength(_ compact: Bool)
        throws(DecodeError) -> Int
    {
        let start = position
        let length = compact ? Int(try readUnsignedVarint()) - 1 : Int(try readInt32())
        if length < -1 { throw DecodeError(.negativeLength(length), at: start) }
        return length
    }

    @inline(__always) fileprivate mutating func skipTaggedFields() throws(DecodeError) {
        let count = Int(try readUnsignedVarint())
        if count > 0 { try skipTaggedFields(count) }
    }

    @inline(never) private mutating func skipTaggedFields(_ count: Int) throws(DecodeError) {
        // A field has at least its number and its size.
        guard count <= remaining / 2 else {
            throw DecodeError(.countTooLarge(count, available: remaining), at: position)
        }
        var last = -1
        for _ in 0..<count {
            let start = position
            let tag = Int(try readUnsignedVarint())
            guard tag > last else { throw DecodeError(.tagOutOfOrder(tag), at: start) }
            last = tag
            let size = Int(try readUnsignedVarint())
            try skip(size)
        }
    }
}

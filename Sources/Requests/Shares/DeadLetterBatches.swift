internal import ApusCoordinatorShards
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// Dead letters that are still to be written, and how they are cut into record batches.
///
/// A letter has no copy of its record if that is too large for the topic, deleted or unreadable. Its
/// message header says so. Waiting would not help, and would hold up the share partition.
struct DeadLetterBatches: Sendable {
    struct Batch: Sendable {
        let bytes: Bytes
        let letterCount: Int
        let hasCopies: Bool
    }

    /// The records of one stored batch, by offset.
    private struct Originals {
        var records: [Offset: Record] = [:]
        /// The last offset that they cover.
        var last = Offset.none
        /// Why an offset has no record.
        var absence = "it is no longer in the log"
    }

    /// Upper bounds for the bytes of a batch's header, and for those that frame a record or a header.
    private static let (batchOverhead, recordOverhead, headerOverhead) = (61, 28, 6)
    /// Bytes that a stored batch may expand to, and how many of its records are kept at once.
    private static let (contentLimit, originalLimit) = (64 << 20, Int64(10_000))

    private var letters: ArraySlice<DeadLetter>
    private let key: SharePartitionKey
    private let topic: String
    private let source: Partition?
    /// The most bytes of a batch with one letter, and with several.
    private var (singleLimit, batchLimit): (Int, Int)

    /// - Parameters:
    ///   - topic: the name of the key's topic.
    ///   - source: nil if no copies are wanted.
    ///   - limit: the largest batch that the dead-letter topic takes.
    init(
        _ letters: [DeadLetter], of key: SharePartitionKey, topic: String,
        copiesFrom source: Partition?, limit: Int
    ) {
        self.letters = letters.filter { $0.first <= $0.last }[...]
        self.key = key
        self.topic = topic
        self.source = source
        singleLimit = limit
        batchLimit = min(limit, 256 << 10)
    }

    var isEmpty: Bool { letters.isEmpty }

    /// The same letters, cut so that the first batch is smaller than `refused`; nil if it cannot be.
    func smaller(than refused: Batch) -> Self? {
        var smaller = self
        if refused.letterCount > 1 {
            smaller.batchLimit = refused.bytes.count / 2
        } else if refused.hasCopies {
            smaller.singleLimit = refused.bytes.count - 1
        } else {
            return nil
        }
        return smaller
    }

    /// The next batch, and the letters after it. Blocks on the disk.
    ///
    /// - Precondition: not `isEmpty`.
    func next(at now: Timestamp) throws(Refusal) -> (Batch, rest: Self) {
        var (rest, originals) = (self, Originals())
        var builder = RecordBatchBuilder()
        var (count, hasCopies) = (0, false)
        while let letter = rest.letters.first {
            if let source, letter.first > originals.last || count == 0 {
                originals = try Self.read(source, from: letter.first)
            }
            var original = originals.records[letter.first]
            var headers = headers(
                of: letter, notCopied: source != nil && original == nil ? originals.absence : nil)
            if original != nil, Self.batchOverhead + Self.size(original, headers) > singleLimit {
                original = nil
                headers = self.headers(of: letter, notCopied: "it is too large for this topic")
            }
            if count > 0, builder.sizeInBytes + Self.size(original, headers) > batchLimit { break }
            builder.append(
                timestamp: now, key: original?.key, value: original?.value, headers: headers)
            count += 1
            hasCopies = hasCopies || original != nil
            if letter.first < letter.last {
                rest.letters[rest.letters.startIndex].first = letter.first.advanced(by: 1)
            } else {
                rest.letters.removeFirst()
                // Letters need not be in order.
                if let next = rest.letters.first, next.first <= letter.first {
                    originals = Originals()
                }
            }
        }
        do throws(CompressionError) {
            return (
                Batch(bytes: try builder.build(), letterCount: count, hasCopies: hasCopies), rest
            )
        } catch {
            throw Refusal(.unknownServerError, "\(error)")
        }
    }

    /// Of the letter for `letter.first`. The names and the two causes are Kafka's.
    private func headers(of letter: DeadLetter, notCopied reason: String?) -> [RecordHeader] {
        var message =
            switch letter.cause {
            case .rejected: "Offset rejected by client."
            case .deliveryLimit: "Offset delivery count exceeded the threshold."
            }
        if let reason { message += " The record was not copied: \(reason)." }
        return [
            ("topic", topic), ("partition", "\(key.partition.rawValue)"),
            ("offset", "\(letter.first.rawValue)"), ("group", key.group.text),
            ("delivery.count", "\(letter.deliveryCount)"), ("message", message),
        ].map { RecordHeader("__dlq.errors.\($0)", Bytes($1)) }
    }

    private static func size(_ original: Record?, _ headers: [RecordHeader]) -> Int {
        let copy = (original?.key?.count ?? 0) + (original?.value?.count ?? 0)
        return headers.reduce(recordOverhead + copy) {
            $0 + headerOverhead + $1.key.count + ($1.value?.count ?? 0)
        }
    }

    /// Reads the stored batch that has the offset, or the next one.
    private static func read(_ source: Partition, from offset: Offset) throws(Refusal) -> Originals
    {
        var originals = Originals(last: offset)
        let bytes: Bytes
        do {
            let read = try source.read(
                from: offset, isolation: .uncommitted, maxBytes: 1, minOneBatch: true)
            guard let region = read.slice.region else {
                // A new leader's high watermark may still be below records that were delivered.
                if offset < read.highWatermark { return originals }
                throw Refusal(.offsetNotAvailable, "offset \(offset) is not committed here yet")
            }
            bytes = try region.file.read(count: region.count, at: region.position)
        } catch let refusal as Refusal {
            guard refusal.code == .offsetOutOfRange else { throw refusal }
            return originals
        } catch {
            throw Refusal(.kafkaStorageError, "\(error)")
        }
        do throws(BatchError) {
            var batches = RecordBatches(bytes)
            guard let batch = try batches.next() else { return originals }
            try batch.validate(from: .log)
            let last = min(batch.header.lastOffset, offset.advanced(by: originalLimit))
            originals.last = max(offset, last)
            if batch.header.attributes.isControl { return originals }
            var cursor = try batch.records(decompressionLimit: contentLimit)
            while let record = try cursor.next(), record.offset <= last {
                if record.offset >= offset { originals.records[record.offset] = record }
            }
        } catch {
            originals.absence = "its batch cannot be read"
        }
        return originals
    }
}

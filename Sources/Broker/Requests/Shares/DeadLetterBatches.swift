internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// The headers that a broker gives a dead letter.
enum LetterHeaders {
    static let prefix = "__dlq.errors."
    /// In a letter without a key or a value. Its offset means another record once the topic is created again.
    static let topicID = "__apus.topic.id"

    /// Whether a header goes from a record into its letter, and back.
    static func isOfApplication(_ header: RecordHeader) -> Bool {
        let name = header.key
        let hasPrefix =
            name.count >= prefix.utf8.count && name.slice(0..<prefix.utf8.count) == Bytes(prefix)
        return !hasPrefix && name != Bytes(topicID) && !QueueHeaders.contains(name)
    }
}

/// Dead letters that are still to be written, and how they are cut into record batches.
///
/// A letter has its record's headers, and if copies are on its key and value. It has none of them if the record is
/// too large for the topic, deleted or unreadable. If copies are on, its message header says so. Waiting would not
/// help, and would hold up the share partition. A compressed record that is too large without compression gets a
/// compressed batch of its own.
///
/// Letters wait for their copies while a codec is missing, or the disk or the bucket fails. They do not wait for
/// headers alone.
struct DeadLetterBatches: Sendable {
    struct Batch: Sendable {
        let bytes: Bytes
        let letterCount: Int
        let hasCopies: Bool
    }

    /// What a letter takes of a record.
    private struct Original {
        let key: Bytes?
        let value: Bytes?
        let headers: [RecordHeader]
    }

    /// The records of one stored batch, by offset.
    private struct Originals {
        var records: [Offset: Original] = [:]
        /// The last offset that they cover.
        var last = Offset.none
        var codec = Compression.none
        /// Why an offset has no record.
        var absence = "it is no longer in the log"
    }

    /// Upper bounds for the bytes of a batch's header, and for those that frame a record or a header.
    private static let (batchOverhead, recordOverhead, headerOverhead) = (61, 28, 6)
    /// How many records of a stored batch are kept at once.
    private static let originalLimit: Int64 = 10_000

    private var letters: ArraySlice<DeadLetter>
    private let key: SharePartitionKey
    private let topic: String
    private let source: Partition
    private let copies: Bool
    private let contentLimit: Int
    /// The most bytes of a batch with one letter, and with several.
    private var (singleLimit, batchLimit): (Int, Int)

    /// - Parameters:
    ///   - topic: the name of the key's topic.
    ///   - limit: the largest batch that the dead-letter topic takes.
    ///   - contentLimit: the bytes that a stored batch may expand to.
    init(
        _ letters: [DeadLetter], of key: SharePartitionKey, topic: String,
        from source: Partition, copies: Bool, limit: Int, contentLimit: Int
    ) {
        self.letters = letters.filter { $0.first <= $0.last }[...]
        self.key = key
        self.topic = topic
        self.source = source
        self.copies = copies
        self.contentLimit = contentLimit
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
            if letter.first > originals.last || count == 0 {
                do throws(Refusal) { originals = try read(from: letter.first) } catch {
                    // The letters so far need not wait for it.
                    if count > 0 { break }
                    if copies || error.code != .kafkaStorageError { throw error }
                    originals = Originals(last: letter.first)
                }
            }
            var original = originals.records[letter.first]
            var headers = headers(
                of: letter, hasContent: original?.key != nil || original?.value != nil,
                notCopied: original == nil ? originals.absence : nil)
            headers += original?.headers ?? []
            if original != nil, Self.batchOverhead + Self.size(original, headers) > singleLimit {
                if originals.codec != .none, count > 0 { break }
                if let bytes = try compressed(original, headers, like: originals.codec, at: now) {
                    rest.dropFirst()
                    return (Batch(bytes: bytes, letterCount: 1, hasCopies: true), rest)
                }
                original = nil
                headers = self.headers(
                    of: letter, hasContent: false, notCopied: "it is too large for this topic")
            }
            if count > 0, builder.sizeInBytes + Self.size(original, headers) > batchLimit { break }
            builder.append(
                timestamp: now, key: original?.key, value: original?.value, headers: headers)
            count += 1
            hasCopies = hasCopies || original != nil
            rest.dropFirst()
            // Letters need not be in order.
            if let next = rest.letters.first, next.first <= letter.first { originals = Originals() }
        }
        do throws(CompressionError) {
            return (
                Batch(bytes: try builder.build(), letterCount: count, hasCopies: hasCopies), rest
            )
        } catch {
            throw Refusal(.unknownServerError, "\(error)")
        }
    }

    private mutating func dropFirst() {
        guard let letter = letters.first else { return }
        if letter.first < letter.last {
            letters[letters.startIndex].first = letter.first.advanced(by: 1)
        } else {
            letters.removeFirst()
        }
    }

    /// A batch of one letter, if the record was compressed and it fits. The producer may have compressed
    /// harder than this broker does, so zstd is tried too.
    private func compressed(
        _ original: Original?, _ headers: [RecordHeader], like codec: Compression, at now: Timestamp
    ) throws(Refusal) -> Bytes? {
        if codec == .none { return nil }
        for candidate in codec == .zstd ? [codec] : [codec, .zstd] {
            var builder = RecordBatchBuilder(compression: candidate)
            builder.append(
                timestamp: now, key: original?.key, value: original?.value, headers: headers)
            do throws(CompressionError) {
                let bytes = try builder.build()
                if bytes.count <= singleLimit { return bytes }
            } catch {
                throw Refusal(BatchError.compression(error))
            }
        }
        return nil
    }

    /// Of the letter for `letter.first`. The names and the first two causes are Kafka's.
    private func headers(of letter: DeadLetter, hasContent: Bool, notCopied reason: String?)
        -> [RecordHeader]
    {
        var message =
            switch letter.cause {
            case .rejected: "Offset rejected by client."
            case .deliveryLimit: "Offset delivery count exceeded the threshold."
            case .deleted: "Offset was deleted before it could be delivered again."
            }
        if copies, let reason { message += " The record was not copied: \(reason)." }
        return [
            ("topic", topic), ("partition", "\(key.partition.rawValue)"),
            ("offset", "\(letter.first.rawValue)"), ("group", key.group.text),
            ("delivery.count", "\(letter.deliveryCount)"), ("message", message),
        ].map { RecordHeader(LetterHeaders.prefix + $0, Bytes($1)) }
            + (hasContent ? [] : [RecordHeader(LetterHeaders.topicID, Bytes("\(key.topic)"))])
    }

    private static func size(_ original: Original?, _ headers: [RecordHeader]) -> Int {
        let copy = (original?.key?.count ?? 0) + (original?.value?.count ?? 0)
        return headers.reduce(recordOverhead + copy) {
            $0 + headerOverhead + $1.key.count + ($1.value?.count ?? 0)
        }
    }

    /// Reads the stored batch that has the offset, or the next one.
    private func read(from offset: Offset) throws(Refusal) -> Originals {
        var originals = Originals(last: offset)
        let bytes: Bytes
        do {
            let read = try source.read(
                from: offset, isolation: .uncommitted, maxBytes: 1, minOneBatch: true)
            guard let region = read.slice.region else {
                if read.isArchived {
                    guard copies else { return originals }
                    throw Refusal(.offsetNotAvailable, "offset \(offset) waits for the bucket")
                }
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
            let last = min(batch.header.lastOffset, offset.advanced(by: Self.originalLimit))
            (originals.last, originals.codec) = (
                max(offset, last), copies ? batch.header.compression : .none
            )
            if batch.header.attributes.isControl { return originals }
            var cursor = try batch.records(decompressionLimit: contentLimit)
            while let record = try cursor.next(), record.offset <= last {
                guard record.offset >= offset else { continue }
                originals.records[record.offset] = Original(
                    key: copies ? record.key : nil, value: copies ? record.value : nil,
                    headers: record.headers.filter(LetterHeaders.isOfApplication))
            }
        } catch {
            if copies, error.isLibraryFailure { throw Refusal(error) }
            originals.absence = "its batch cannot be read"
        }
        return originals
    }
}

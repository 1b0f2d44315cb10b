internal import ApusPrimitives
internal import ApusRecordFormat

/// How much work may be done for the batches of one request where it is handled.
///
/// An event loop may do little, for others wait meanwhile: a batch of a hundred kilobytes may hold
/// millions of records. What is too much for it goes on in a background thread, which may do all
/// there is to do.
///
/// Work is counted in bytes of records that are read. A record has at least seven, so there is no need
/// to count records.
struct ValidationBudget: ~Copyable {
    /// A few milliseconds, whatever the codec. The largest batch that a topic takes unless it is told
    /// otherwise has half of it.
    private static let bytesOnLoop = 2 << 20
    /// What a batch costs beside reading its records, whether it is appended or refused.
    static let batchCost = 1 << 10
    /// What writing a byte again costs, which mostly means compressing it.
    private static let rewritingCost = 32
    /// Above it, zstd and lz4 take many times as long.
    private static let highestLevelOnLoop = 9

    let isOfLoop: Bool
    private var left: Int
    /// For the compressed batches. What these expand to together has a bound of its own.
    private var decompressor: Decompressor

    enum Place { case loop, background }

    /// - Parameter contentLimit: bytes that the compressed batches may expand to. What is longer than
    ///   the longest request could not have come uncompressed.
    init(_ place: Place, contentLimit: Int, pool: DecompressionPool) {
        isOfLoop = place == .loop
        left = isOfLoop ? Self.bytesOnLoop : .max
        decompressor = Decompressor(limit: min(left, contentLimit), pool: pool)
    }

    /// The content of a batch. A byte of gzip takes four times as long as others.
    ///
    /// - Throws: `exceedsLimit` also where it is more than is left.
    mutating func content(of batch: RecordBatch, limit: Int) throws(BatchError) -> Bytes {
        guard isOfLoop, batch.header.compression == .gzip else {
            return try batch.content(by: &decompressor, limit: limit)
        }
        let content = try batch.content(by: &decompressor, limit: min(limit, left / 4))
        left -= 4 * content.count
        return content
    }

    /// As `take`, for bytes that are rewritten.
    ///
    /// - Parameter level: of their compression; nil for the codec's usual one.
    mutating func take(rewriting bytes: Int, level: Int?) -> Bool {
        if isOfLoop, let level, level > Self.highestLevelOnLoop { return false }
        return take(bytes * Self.rewritingCost)
    }

    /// Returns false where that is more than is left.
    mutating func take(_ bytes: Int) -> Bool {
        left -= bytes
        return left >= 0
    }
}

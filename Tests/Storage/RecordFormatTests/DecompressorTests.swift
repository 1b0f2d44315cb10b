import ApusPrimitives
import Testing

@testable import ApusRecordFormat

@Suite("Opening compressed batches one after another")
struct DecompressorTests {
    private static let codecs: [Compression] = [.gzip, .snappy, .lz4, .zstd]

    /// Opens a batch, compares its content, and returns where that lay.
    private func open(
        _ packed: Bytes, _ codec: Compression, expecting text: Bytes,
        by decompressor: inout Decompressor
    ) throws -> Int {
        let content = try decompressor.decompress(packed, by: codec, limit: 1 << 20)
        #expect(content == text)
        return place(of: content)
    }

    private func place(of bytes: Bytes) -> Int {
        unsafe bytes.withUnsafeBytes { Int(bitPattern: $0.baseAddress) }
    }

    @Test("the next content lies where the last one did, once that is let go", arguments: codecs)
    func reuse(codec: Compression) throws {
        var random = SplitMix(seed: 3)
        let (long, short) = (random.text(50_000), random.text(20_000))
        let (packedLong, packedShort) = (try codec.compress(long), try codec.compress(short))
        var decompressor = Decompressor(limit: 1 << 20)
        let first = try open(packedLong, codec, expecting: long, by: &decompressor)
        #expect(try open(packedShort, codec, expecting: short, by: &decompressor) == first)
        // Content that is still held is never written over.
        let held = try decompressor.decompress(packedLong, by: codec, limit: 1 << 20)
        #expect(
            try open(packedShort, codec, expecting: short, by: &decompressor) != place(of: held))
        #expect(held == long)
    }

    @Test("all batches together expand to no more than the limit", arguments: codecs)
    func sharedLimit(codec: Compression) throws {
        let packed = try codec.compress(Bytes([UInt8](repeating: 7, count: 40_000)))
        var decompressor = Decompressor(limit: 100_000)
        for _ in 0..<2 { _ = try decompressor.decompress(packed, by: codec, limit: 50_000) }
        #expect(throws: CompressionError.exceedsLimit(codec, limit: 20_000)) {
            try decompressor.decompress(packed, by: codec, limit: 50_000)
        }
        // Also where a batch by itself may expand to more.
        decompressor = Decompressor(limit: 10)
        #expect(throws: CompressionError.exceedsLimit(codec, limit: 10)) {
            try decompressor.decompress(packed, by: codec, limit: 40_000)
        }
    }
}

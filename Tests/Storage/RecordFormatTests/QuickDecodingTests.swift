import ApusPrimitives
import Testing

@testable import ApusRecordFormat

/// The decoders have a quick loop for the middle of their input, which short samples never reach.
@Suite("Decoding in the middle of long content") struct QuickDecodingTests {
    @Test("the folded CRC-32 is that of the tables, around every edge")
    func checksum() {
        var random = SplitMix(seed: 9)
        let (noise, tables) = (random.noise(9000), CRCTables(polynomial: 0xedb8_8320))
        for count in [880..<940, 4380..<4430, 8480..<8520].joined() {
            let bytes = noise.slice(count % 7..<count % 7 + count)
            let expected = unsafe bytes.withUnsafeBytes { unsafe tables.checksum($0) }
            #expect(bytes.crc32 == expected, "\(count) bytes")
        }
    }

    @Test("a match repeats its pattern at every distance", arguments: [Compression.gzip, .snappy])
    func patterns(codec: Compression) throws {
        var random = SplitMix(seed: 10)
        var content: [UInt8] = []
        for distance in 1...70 {
            for length in [4, 15, 16, 17, 32, 33, 64, 65, 300] {
                content += random.noise(distance).array
                for _ in 0..<length { content.append(content[content.count - distance]) }
            }
        }
        let packed = try codec.compress(Bytes(content))
        #expect(try codec.decompress(packed, limit: content.count).array == content)
    }

    @Test("codes that are too long for the table are read")
    func longCodes() throws {
        var random = SplitMix(seed: 11)
        // Each value is half as likely as the one before.
        let content = Bytes((0..<40_000).map { _ in UInt8(random.next().trailingZeroBitCount) })
        let packed = try Compression.gzip.compress(content, level: 1)
        #expect(try Compression.gzip.decompress(packed, limit: content.count) == content)
        let lengths = (1...15).map { UInt8($0) } + [15]
        let code = try #require(HuffmanDecoder(lengths: lengths[...], allowsSingle: false))
        for symbol in lengths.indices {
            let entry = code.entry(for: 1 << UInt64(symbol) - 1)
            #expect(entry.value == symbol && entry.bitCount == Int(lengths[symbol]))
        }
    }

    @Test("a snappy copy from before the content is refused", arguments: [0, 61, 65535])
    func snappyDistance(distance: Int) {
        let literal: [UInt8] = [59 << 2] + [UInt8](repeating: 1, count: 60)
        let copy: [UInt8] = [3 << 2 | 2, UInt8(distance & 0xff), UInt8(distance >> 8)]
        // 244 bytes.
        let block = Array([[0xf4, 1], literal, copy, literal, literal, literal].joined())
        let text = "distance \(distance) reaches before the content"
        #expect(throws: CompressionError.corrupt(.snappy, text)) {
            try Compression.snappy.decompress(Bytes(block), limit: 1000)
        }
    }

    @Test("a deflate match from before the content is refused")
    func deflateDistance() {
        var writer = BitWriter(capacity: 100)
        // The last block, with the fixed codes: a length of 3, a distance of 1, and then zeros.
        for (value, bits) in [(0b011, 3), (0b100_0000, 7), (0, 5)] {
            writer.write(UInt64(value), bits: bits)
        }
        for _ in 0..<20 { writer.write(0, bits: 16) }
        writer.alignToByte()
        let stream = writer.finish()
        #expect(throws: CompressionError.corrupt(.gzip, "distance 1 reaches before the content")) {
            var output = CappedOutput(
                codec: .gzip, expecting: 1000, limit: 1000, with: DecompressionTools())
            _ = try unsafe stream.withUnsafeBytes { input throws(CompressionError) in
                var inflater = unsafe Inflater(input, from: 0)
                return try inflater.inflate(into: &output)
            }
        }
    }
}

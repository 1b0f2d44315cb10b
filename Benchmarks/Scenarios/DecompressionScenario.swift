internal import ApusPrimitives
internal import ApusRecordFormat

/// Our decoders of gzip and snappy beside the fastest common libraries, which also compress the input.
struct DecompressionScenario: Scenario {
    let name = "decompression"
    let summary = "the decoders of gzip and snappy on JSON, beside libdeflate and libsnappy"

    /// Different batches, so that the processor cannot learn their branches.
    private static let distinctBytes = 4 << 20

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        guard let deflate = CodecLibrary.deflate(), let snappy = CodecLibrary.snappy() else {
            throw BenchmarkFailed("libdeflate.so.0 and libsnappy.so.1 are needed")
        }
        var figures: [Figure] = []
        for (codec, library) in [(Compression.gzip, deflate), (.snappy, snappy)] {
            for size in [16 << 10, 256 << 10] {
                let (ours, limit) = try measure(codec, library, size: size, bench)
                figures.append(
                    Figure(
                        what: "\(codec), batches of \(size >> 10) KiB, beside \(library.name)",
                        unit: "CPU s/GB", ours: ours, limit: limit, budget: .ratioAtMost(1)))
            }
        }
        return figures
    }

    private func measure(
        _ codec: Compression, _ library: CodecLibrary, size: Int, _ bench: Workbench
    ) throws(BenchmarkFailed) -> (ours: Double, limit: Double) {
        func decompress(_ bytes: Bytes) throws(BenchmarkFailed) -> Bytes {
            do throws(CompressionError) { return try codec.decompress(bytes, limit: size) } catch {
                throw BenchmarkFailed("\(error)")
            }
        }
        var random = Scatter()
        let batches = try (0..<Self.distinctBytes / size).map { (_) throws(BenchmarkFailed) in
            let text = Self.orders(size, &random)
            let batch = try library.compress(text)
            guard try decompress(batch) == text else { throw BenchmarkFailed("\(codec) is wrong") }
            return batch
        }
        func time(_ decode: (Bytes) throws(BenchmarkFailed) -> Bytes) throws(BenchmarkFailed)
            -> Double
        {
            let start = threadSeconds()
            var count = 0
            for _ in 0..<bench.scaled(40) {
                for batch in batches { count += try decode(batch).count }
            }
            return perGB(threadSeconds() - start, count)
        }
        return try bench.compare { () throws(BenchmarkFailed) in
            try time(decompress)
        } limit: { () throws(BenchmarkFailed) in
            try time(library.decompress)
        }
    }

    private static func orders(_ size: Int, _ random: inout Scatter) -> Bytes {
        let states = ["created", "paid", "shipped", "returned"]
        let cities = ["Berlin", "Lagos", "Osaka", "Lima", "Toronto", "Pune"]
        func number(below bound: Int) -> Int { random.next(below: bound) }
        func hex() -> String { String(number(below: 1 << 30), radix: 16) }
        var text: [UInt8] = []
        while text.count < size {
            text +=
                """
                {"id":"\(hex())-\(hex())",\
                "time":\(1_798_500_000 + number(below: 100_000)),"status":"\(states[number(below: 4)])",\
                "customer":{"number":\(number(below: 100_000)),"city":"\(cities[number(below: 6)])"},\
                "amount":\(number(below: 1000)).\(number(below: 100))}
                """.utf8
        }
        return Bytes(text).slice(0..<size)
    }
}

import ApusConnectData
import ApusConnectHarness
import ApusEvents
import ApusPrimitives
import Testing

@testable import ApusConnectSinks

/// Each record has 1 MiB with its separator. They run one after another, because each takes much memory.
@Suite(.serialized) struct S3SpillTests {
    private static let format =
        "format.class=io.confluent.connect.s3.format.bytearray.ByteArrayFormat\n"

    private static func partitions(_ count: Int) -> [EventPartition] {
        (0..<count).map { EventPartition(topic: "t", partition: $0) }
    }

    private static func value(_ number: Int) -> ConnectDatum {
        ConnectDatum(nil, .bytes(Bytes([UInt8](repeating: UInt8(number), count: (1 << 20) - 1))))
    }

    /// Gives the partitions their records in turns.
    private static func fill(
        _ sink: S3Sink, _ partitions: [EventPartition], each count: Int,
        spilling limit: Int = 1 << 30
    ) async throws {
        for number in 0..<count {
            for partition in partitions {
                try await sink.take([value(number)], of: partition, from: Int64(number))
                #expect(sink.bytes <= 32 << 20 && sink.files.bytes <= limit)
            }
        }
    }

    /// For each object, the numbers of its records.
    private static func stored(_ link: S3Link) -> [[Int]] {
        link.objects.value.filter { $0.key.hasSuffix(".bin") }.sorted { $0.key < $1.key }.map {
            _, bytes in
            stride(from: 0, to: bytes.count, by: 1 << 20).map { Int(bytes[$0]) }
        }
    }

    @Test("an object has at most 64 MiB")
    func largest() async throws {
        let (bench, link) = (S3Bench(), S3Link())
        let sink = bench.sink(Self.format, link)
        _ = try await sink.open(Self.partitions(1), bench)
        try await Self.fill(sink, Self.partitions(1), each: 66)
        try await sink.drain()
        #expect(Self.stored(link) == [Array(0..<64), [64, 65]])
        #expect(sink.files.bytes == 0 && bench.messages.value == [])
    }

    @Test(
        "objects are closed early, with a warning, if the files are at their limit or cannot be written",
        arguments: [("/tmp", "s3.spill.max.bytes"), ("/dev/null/none", "TMPDIR")])
    func early(directory: String, advice: String) async throws {
        let (bench, link) = (S3Bench(variables: ["TMPDIR": directory]), S3Link())
        let sink = bench.sink(Self.format + "s3.spill.max.bytes=\(40 << 20)", link)
        _ = try await sink.open(Self.partitions(4), bench)
        try await Self.fill(sink, Self.partitions(4), each: 16, spilling: 40 << 20)
        try await sink.drain()
        let stored = Self.stored(link)
        #expect(stored.count > 4 && stored.flatMap(\.self) == (0..<64).map { $0 % 16 })
        #expect(bench.messages.value.contains { $0.contains(advice) })
    }

    @Test("an interrupted write of spilled records is repeated, also by a sink that may not spill")
    func repeated() async throws {
        let (bench, link) = (S3Bench(), S3Link())
        let partitions = Self.partitions(1)
        let first = bench.sink(Self.format, link)
        _ = try await first.open(partitions, bench)
        try await Self.fill(first, partitions, each: 40)
        // It stops after the plan, when it deletes the journal's former entry.
        link.mayDelete.update { $0 = false }
        await #expect(throws: ConnectError.self) { try await first.drain() }
        await first.close()
        #expect(first.files.bytes == 0)
        link.mayDelete.update { $0 = true }
        let second = bench.sink(Self.format + "s3.spill.max.bytes=0", link)
        #expect(try await second.open(partitions, bench) == [partitions[0]: 0])
        try await Self.fill(second, partitions, each: 40)
        #expect(Self.stored(link) == [Array(0..<40)] && bench.messages.value == [])
    }
}

import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusMetadata

/// A snapshot that a node of Kafka wrote.
struct KafkaSnapshot {
    static let clusterID = "RRVzLMedSo-rF5n3f0zQCA"

    let batches: [RecordBatch]
    let content: MetadataSnapshot

    /// - Parameter directory: below those that Kafka's nodes have left.
    init(_ directory: String, _ id: SnapshotID) throws {
        let file = "\(KafkaDirectories.golden)/\(directory)/\(id.fileName)"
        batches = try Self.batches(in: PosixFileSystem().readAll(file, limit: 1 << 20))
        content = try Self.read(batches, id)
    }

    static func batches(in bytes: Bytes) throws -> [RecordBatch] {
        var (reader, found) = (RecordBatches(bytes), [RecordBatch]())
        while let batch = try reader.next() {
            try batch.validate(from: .log)
            found.append(batch)
        }
        return found
    }

    static func read(_ batches: [RecordBatch], _ id: SnapshotID) throws -> MetadataSnapshot {
        var reader = SnapshotReader(id, clusterID: clusterID)
        for batch in batches { try reader.read(batch) }
        return try reader.finish()
    }
}

@Suite("A snapshot of the metadata")
struct MetadataSnapshotTests {
    /// The batches of its file.
    private func encoded(_ snapshot: MetadataSnapshot) throws -> [RecordBatch] {
        var batches: [RecordBatch] = []
        try snapshot.encode { batches += try KafkaSnapshot.batches(in: $0) }
        return batches
    }

    private struct Line: Equatable {
        let key: [UInt8]?
        let value: [UInt8]?
    }

    private func lines(_ batches: [RecordBatch], controls: Bool) throws -> [Line] {
        try batches.filter { $0.header.attributes.isControl == controls }.flatMap { batch in
            var records = try batch.records(decompressionLimit: 1 << 20)
            return try records.rest().map { Line(key: $0.key?.array, value: $0.value?.array) }
        }
    }

    /// The kinds of records in their order. Kafka lists topics in no order.
    private func kinds(_ lines: [Line]) -> [UInt8] {
        lines.reduce(into: []) { kinds, line in
            var kind = line.value?[1] ?? 0
            // A topic's partitions follow it.
            if kind == 3 { kind = 2 }
            if kinds.last != kind { kinds.append(kind) }
        }
    }

    @Test(
        "that Kafka wrote is read, and written again with the same records",
        arguments: [
            ("kafka-3.9", 63, 1), ("kafka-3.9", 119, 1), ("kafka-cluster/controller-1", 1274, 9),
            ("kafka-cluster/controller-1", 1332, 9), ("kafka-cluster/controller-1", 1389, 9),
            ("kafka-cluster/broker-4/data", 58, 7),
        ] as [(String, Int64, Int32)])
    func kafkas(directory: String, end: Int64, epoch: Int32) throws {
        let id = SnapshotID(endOffset: Offset(end), epoch: LeaderEpoch(epoch))
        let kafkas = try KafkaSnapshot("\(directory)/__cluster_metadata-0", id)
        let ours = try encoded(kafkas.content)
        #expect(try lines(ours, controls: true) == lines(kafkas.batches, controls: true))
        let (own, expected) = (
            try lines(ours, controls: false), try lines(kafkas.batches, controls: false)
        )
        #expect(kinds(own) == kinds(expected))
        func sorted(_ lines: [Line]) -> [[UInt8]] {
            lines.compactMap(\.value).sorted { $0.lexicographicallyPrecedes($1) }
        }
        #expect(sorted(own) == sorted(expected))
        #expect(try KafkaSnapshot.read(ours, id).image == kafkas.content.image)
        #expect(ours.allSatisfy { $0.header.partitionLeaderEpoch == id.epoch })
        #expect(SnapshotID(fileName: id.fileName) == id)
    }

    @Test("is refused where its end or its beginning is missing")
    func incomplete() throws {
        let id = SnapshotID(endOffset: Offset(5), epoch: LeaderEpoch(2))
        let snapshot = MetadataSnapshot(
            id, of: MetadataImage(clusterID: KafkaSnapshot.clusterID), lastAppended: Timestamp(7),
            quorum: (0, VoterSet([])))
        let batches = try encoded(snapshot)
        let read = try KafkaSnapshot.read(batches, id)
        #expect(read.controls == [.snapshotHeader(lastContainedLogTimestamp: Timestamp(7))])
        #expect(read.image.provenance == .init(offset: Offset(4), epoch: LeaderEpoch(2)))
        #expect(throws: SnapshotError.self) {
            _ = try KafkaSnapshot.read(Array(batches.dropLast()), id)
        }
        #expect(throws: SnapshotError.self) {
            _ = try KafkaSnapshot.read(Array(batches.dropFirst()), id)
        }
    }

    @Test(
        "ends where its file's name says, in Kafka's form and no other",
        arguments: [
            "00000000000000000063-0000000001.checkpoint.part", "63-1.checkpoint",
            "00000000000000000063-000000001.checkpoint",
            "0000000000000000006x-0000000001.checkpoint",
            "-0000000000000000063-0000000001.checkpoint",
        ])
    func names(name: String) { #expect(SnapshotID(fileName: name) == nil) }
}

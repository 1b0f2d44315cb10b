import ApusLogEngine
import ApusPrimitives
import Testing

@testable import ApusMetadata

@Suite("A metadata log that has lost records")
struct MetadataLossTests {
    private let files = PosixFileSystem()
    private static let segment = "00000000000000000000.log"

    enum Loss: CaseIterable {
        case emptied, removed, shortened
    }

    /// Takes synced records out of the log in `metadata`, at the end of a batch.
    private func lose(_ loss: Loss, in metadata: String) throws {
        let path = "\(metadata)/\(Self.segment)"
        switch loss {
        case .emptied: _ = try files.open(path, .replace)
        case .removed: try files.remove(path)
        case .shortened:
            let log = try files.readAll(path, limit: 1 << 20)
            var reader = ByteReader(log.slice(8..<log.count))
            try files.open(path, .readWrite).truncate(to: 12 + Int(try reader.readInt32()))
        }
    }

    @Test(
        "it keeps the broker from starting until it is restored, after a clean stop or a crash",
        arguments: Loss.allCases, [true, false])
    func lost(loss: Loss, isClean: Bool) throws {
        let fixture = try filled()
        let metadata = "\(fixture.directory)/data/__cluster_metadata-0"
        let saved = "\(fixture.directory)/saved"
        var told = refusal {
            try fixture.restart { data in
                try copyTree(metadata, to: saved)
                try lose(loss, in: metadata)
                if !isClean { try files.remove("\(data)/.kafka_cleanshutdown") }
            }
        }
        for _ in 0..<2 {
            #expect(told.contains("\(metadata)/\(Self.segment)"), "\(told)")
            #expect(told.contains("had been flushed up to"), "\(told)")
            #expect(told.contains("from a copy"), "\(told)")
            // It is not forgotten what was there.
            told = refusal { try fixture.restart() }
        }
        removeTree(metadata)
        try files.rename(saved, to: metadata)
        try fixture.restart()
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
    }

    @Test("an empty one beside logs of partitions is refused, whatever else is gone")
    func empty() throws {
        let fixture = try filled()
        let told = refusal {
            try fixture.restart { data in
                try lose(.emptied, in: "\(data)/__cluster_metadata-0")
                try files.remove("\(data)/recovery-point-offset-checkpoint")
            }
        }
        #expect(told.contains("data/__cluster_metadata-0 is empty"), "\(told)")
        #expect(told.contains("1 logs of partitions") && told.contains("from a copy"), "\(told)")
        // To begin an empty cluster, as advised.
        try fixture.restart { data in
            for name in ["__cluster_metadata-0", "t-0"] {
                try files.rename("\(data)/\(name)", to: "\(fixture.directory)/\(name)")
            }
        }
        let client = try fixture.connect()
        try client.createTopic("t")
        #expect(try client.values("t", from: 0) == [])
    }

    @Test("one that begins in the middle is refused")
    func withoutBeginning() throws {
        let fixture = try filled()
        let told = refusal {
            try fixture.restart { data in
                let directory = try LogDirectory.open(data, world: .posix(log: fixture.log))
                let id = TopicPartition(topic: TopicName.clusterMetadata, partition: .init(0))
                try #require(directory.log(id)).advanceLogStart(to: Offset(2))
                try directory.close()
            }
        }
        #expect(told.contains("data/__cluster_metadata-0 begins at offset 2"), "\(told)")
        #expect(told.contains("from a copy"), "\(told)")
    }

    @Test(
        "damage in it is told with its file, and what to do", arguments: [true, false])
    func damaged(isClean: Bool) throws {
        let fixture = try filled()
        let path = "\(fixture.directory)/data/__cluster_metadata-0/\(Self.segment)"
        let told = refusal {
            try fixture.restart { data in
                // A byte of a batch's records.
                let file = try files.open(path, .readWrite)
                let byte = try file.read(count: 1, at: 70).array[0]
                try file.write(Bytes([byte ^ 1]), at: 70)
                if !isClean { try files.remove("\(data)/.kafka_cleanshutdown") }
            }
        }
        #expect(told.contains(path) && told.contains("from a copy"), "\(told)")
        #expect(told.contains("can fetch the log again"), "\(told)")
    }
}

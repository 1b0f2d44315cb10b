import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusServer

@Suite("Small files that are damaged or gone")
struct SmallFilesTests {
    private let files = PosixFileSystem()

    private func write(_ text: String, to path: String) throws {
        let file = try files.open(path, .replace)
        if !text.isEmpty { try file.write(Bytes(text), at: 0) }
    }

    @Test("a log without partition.metadata is its topic's, records and all")
    func partitionMetadata() throws {
        let fixture = try filled()
        let path = "\(fixture.directory)/data/t-0/partition.metadata"
        let before = try files.readAll(path, limit: 4096)
        try fixture.restart { _ in try files.remove(path) }
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
        #expect(try files.readAll(path, limit: 4096) == before)
        #expect(try fixture.connect().produce("t", batch(["more"])).baseOffset == 1)
        try fixture.restart()
        #expect(try fixture.connect().values("t", from: 0) == ["kept", "more"])
    }

    @Test("groups keep their offsets when partition.metadata is gone")
    func offsets() throws {
        let fixture = try filled(["offsets.topic.num.partitions=1"])
        let group = try GroupClient(fixture)
        _ = try group.find()
        #expect(try group.committed() == -1)
        #expect(try group.commit(7) == 0)
        try fixture.restart { data in
            try files.remove("\(data)/__consumer_offsets-0/partition.metadata")
        }
        #expect(try GroupClient(fixture).committed() == 7)
    }

    @Test("a damaged partition.metadata of the metadata log is recreated")
    func metadataLogMetadata() throws {
        let fixture = try filled()
        try fixture.restart { data in
            try write("\u{0}\u{0}", to: "\(data)/__cluster_metadata-0/partition.metadata")
        }
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
    }

    @Test(
        "a damaged quorum-state is passed over, for the log knows its epochs",
        arguments: [
            "", "{", #"{"leaderEpoch":2147483647,"data_version":0}"#,
            #"{"leaderEpoch":2147483646,"data_version":0}"#, String(repeating: "x", count: 70_000),
        ])
    func quorumState(content: String) throws {
        let fixture = try filled()
        try fixture.restart { data in
            try write(content, to: "\(data)/__cluster_metadata-0/quorum-state")
        }
        try fixture.restart()
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
    }

    @Test(
        "a damaged meta.properties is recreated from what the directories say, and the cluster stays",
        arguments: ["", "version=1\nnode.id=1\ncluster.id=", "\u{1}\u{2}=\u{3}"])
    func metaProperties(content: String) throws {
        let fixture = try filled()
        let cluster = fixture.broker.clusterID
        let path = "\(fixture.directory)/data/meta.properties"
        try fixture.restart { _ in try write(content, to: path) }
        #expect(fixture.broker.clusterID == cluster)
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
        #expect(fixture.log.all.contains { $0.contains(path) && $0.hasPrefix("warn") })

        // Of two directories the other one knows the cluster.
        let second = "\(fixture.directory)/second"
        try fixture.restart(with: ["log.dirs=\(fixture.directory)/data,\(second)"])
        try fixture.restart { _ in try write(content, to: "\(second)/meta.properties") }
        #expect(fixture.broker.clusterID == cluster)
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
    }

    @Test("a directory that a store has detached is refused, with the next step")
    func detached() throws {
        let fixture = try filled()
        let error = #expect(throws: (any Error).self) {
            try fixture.restart { try write("version=detached\n", to: "\($0)/meta.properties") }
        }
        let told = error.map { "\($0)" } ?? ""
        #expect(told.contains("LogStore.detach") && told.contains("remove this file"), "\(told)")
    }

    @Test(
        "where nothing else tells the cluster, the start is refused with the lines to write",
        arguments: [true, false])
    func unknownCluster(isGone: Bool) throws {
        let fixture = try filled()
        let path = "\(fixture.directory)/data/meta.properties"
        let before = try files.readAll(path, limit: 4096)
        var told = ""
        do {
            try fixture.restart { data in
                for file in [path, "\(data)/__cluster_metadata-0/quorum-state"] {
                    if isGone { try files.remove(file) } else { try write("", to: file) }
                }
            }
        } catch {
            told = "\(error)"
        }
        #expect(told.contains("cluster.id=") && told.contains("node.id=1"), "\(told)")
        try fixture.restart { _ in try write(before.text ?? "", to: path) }
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
    }
}

import ApusMetadata
import ApusPrimitives
import ApusTestDoubles
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A replica with a gap moves to another directory")
struct MoveAcrossGapTests {
    @Test("records that come back after the copy has passed their gap are moved too")
    func recordsComeBack() throws {
        let (disk, files) = (HeldDisk(holding: "none"), PosixFileSystem())
        let fixture = try BrokerFixture(files: FaultyFileSystem(disk))
        let directories = ["data", "second"].map { "\(fixture.directory)/\($0)" }
        try fixture.restart(with: [
            "log.dirs=\(directories.joined(separator: ","))", "log.retention.check.interval.ms=20",
        ])
        let client = try fixture.connect()
        try client.createTopic("t", settings: [("internal.segment.bytes", "100")])
        let values = ["a", "b", "c"]
        for value in values { #expect(try client.produce("t", batch([value])).errorCode == 0) }
        let source = try #require(
            try directories.first { try files.attributes($0 + "/t-0") != nil })
        let (segment, away) = (
            source + "/t-0/00000000000000000001.log", fixture.directory + "/away"
        )
        try files.rename(segment, to: away)
        let log = fixture.log
        try eventually { log.all.contains { $0.contains("t-0 has lost records") } }
        // The copy writes its leader epochs when it is flushed.
        disk.openedFiles.observe { path in
            guard path.contains("-future/leader-epoch"),
                (try? files.rename(away, to: segment)) != nil
            else { return }
            try? eventually { log.all.contains { $0.contains("has its segment 1 again") } }
        }

        var directory = AlterReplicaLogDirsRequest.AlterReplicaLogDir()
        directory.path = try #require(directories.first { $0 != source })
        directory.topics = [.with { ($0.name, $0.partitions) = ("t", [0]) }]
        let request = AlterReplicaLogDirsRequest.with { $0.dirs = [directory] }
        #expect(try client.call(request).results[0].partitions[0].errorCode == 0)
        try eventually { log.all.contains { $0.contains("t-0 has moved") } }
        #expect(try client.values("t", from: 1).first == "b")
    }
}

import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusDaemon
@testable import ApusServer
@testable import ApusSettings

@Suite("log.dir as a list, and a directory for the metadata log alone")
struct DirectorySettingsTests {
    private let files = PosixFileSystem()
    private let log = "__cluster_metadata-0"

    /// A new cluster with a record in topic t, whose data is in `logs` and metadata in `metadata`.
    private func apart() throws -> (BrokerFixture, logs: String, metadata: String) {
        let fixture = try BrokerFixture()
        let (logs, metadata) = ("\(fixture.directory)/logs", "\(fixture.directory)/metadata")
        try fixture.restart(with: ["log.dirs=\(logs)", "metadata.log.dir=\(metadata)"])
        let client = try fixture.connect()
        try client.createTopic("t", partitions: 2)
        #expect(try client.produce("t", batch(["kept"])).errorCode == 0)
        return (fixture, logs, metadata)
    }

    private func logs(in directory: String) throws -> [String] {
        try files.list(directory).filter { $0.hasPrefix("t-") || $0 == log }.sorted()
    }

    private func directoryID(of directory: String) throws -> String {
        let text = try files.readAll("\(directory)/meta.properties", limit: 4096).text ?? ""
        let properties = PropertiesFile.parse(text, name: "meta.properties").properties
        return try #require(properties.first { $0.key == "directory.id" }).value
    }

    @Test("log.dir=one,two is two directories")
    func list() throws {
        let fixture = try BrokerFixture()
        let (one, two) = ("\(fixture.directory)/one", "\(fixture.directory)/two")
        try fixture.restart(with: ["log.dirs=", "log.dir=\(one), \(two)"])
        #expect(try directoryID(of: one) != directoryID(of: two))
        #expect(try files.list(fixture.directory).sorted() == ["data", "one", "two"])
    }

    @Test("data in a directory that is named like the whole list stays in use, with a warning")
    func wholeName() throws {
        let fixture = try filled()
        let one = "\(fixture.directory)/one"
        let settings = ["log.dirs=", "log.dir=\(one),two"]
        try fixture.restart(with: settings) { try files.rename($0, to: "\(one),two") }
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
        #expect(try files.list(fixture.directory) == ["one,two"])

        let given = [Property(key: "log.dir", value: "\(one),two", origin: "f:1")]
        let warnings = try ConfigurationLoader.load(given, hostName: "here", files: files).warnings
        #expect(warnings.contains { $0.contains("which stays in use") })
        let told = refusal { try fixture.restart { _ in try copyTree("\(one),two", to: one) } }
        #expect(told.contains("move one of them away"), "\(told)")
    }

    @Test("metadata.log.dir adds a directory unless it spells one of log.dirs another way")
    func paths() throws {
        let apart = try BrokerConfiguration(["log.dirs": "data", "metadata.log.dir": "metadata"])
        #expect(apart.partitionDirectories == ["data"] && apart.metadataLogDirectory == "metadata")
        let same = try BrokerConfiguration(["log.dirs": "a,b/c", "metadata.log.dir": "./b//c/"])
        #expect(same.metadataLogDirectory == "b/c")
        let command = DaemonCommandLine(.controllerd, files: files, hostName: "here")
        guard case .run(let controller, _) = command.parse(["--override", "metadata.log.dir=m"])
        else { throw FixtureError("the settings were refused") }
        #expect(controller.logDirectories == ["m"])
    }

    @Test(
        "the metadata's own directory is locked and closed like the others, and gets no partitions")
    func served() throws {
        let (fixture, data, metadata) = try apart()
        #expect(try files.lock("\(metadata)/.lock") == nil)
        #expect(try fixture.connect().produce("t", batch(["b"]), partition: 1).errorCode == 0)
        let described = try fixture.connect().call(DescribeLogDirsRequest())
        #expect(described.results.map(\.logDir) == [data])
        fixture.stop()
        #expect(try [data, metadata].map(logs) == [["t-0", "t-1"], [log]])
        #expect(try files.attributes("\(metadata)/.kafka_cleanshutdown") != nil)
        try fixture.restart()
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
    }

    @Test("without either disk nothing begins empty, and with it all is back")
    func missingDisk() throws {
        let (fixture, data, metadata) = try apart()
        let aside = "\(fixture.directory)/aside"
        func putBack(_ path: String) throws {
            removeTree(path)
            try files.rename(aside, to: path)
        }
        var told = refusal { try fixture.restart { _ in try files.rename(metadata, to: aside) } }
        #expect(told.contains("is to hold the cluster's metadata log and is new"), "\(told)")
        try putBack(metadata)

        try files.rename(data, to: aside)
        _ = try files.open(data, .replace)
        told = refusal { try fixture.restart() }
        #expect(told.contains(data), "\(told)")
        try files.remove(data)
        try fixture.restart()
        #expect(try fixture.connect().produce("t", batch(["lost"])).errorCode != 0)
        #expect(try logs(in: data) == [])

        try fixture.restart { _ in try putBack(data) }
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
    }

    @Test("partitions in a directory that is left to the metadata alone stop the start")
    func partitionsLeftBehind() throws {
        let fixture = try filled()
        let (old, new) = ("\(fixture.directory)/data", "\(fixture.directory)/new")
        let told = refusal {
            try fixture.restart(with: ["log.dirs=\(new)", "metadata.log.dir=\(old)"])
        }
        #expect(told.contains("holds partitions: t-0"), "\(told)")
        try fixture.restart(with: ["log.dirs=\(new),\(old)", "metadata.log.dir=\(old)"])
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
    }

    @Test(
        "a voter whose metadata log is moved to a directory of its own stays that voter",
        arguments: [false, true])
    func moved(byCopy: Bool) throws {
        let cluster = try ClusterFixture(of: 1, quorum: .found(at: [1]))
        try cluster.format(1, as: "\(UUID128.random(PosixRandom()))", "--standalone")
        try cluster.start([1])
        try cluster.connect(to: 1).createTopic("t")
        try eventually { try cluster.connect(to: 1).produce("t", batch(["kept"])).errorCode == 0 }
        cluster.stop(1)

        let (data, metadata) = ("\(cluster.directory)/1", "\(cluster.directory)/metadata")
        let voter = try directoryID(of: data)
        cluster.ownSettings[1] = ["metadata.log.dir=\(metadata)"]
        if byCopy {
            try files.createDirectory(metadata)
            try copyTree("\(data)/\(log)", to: "\(metadata)/\(log)")
            #expect(refusal { try cluster.start([1]) }.contains("there are two"))
            removeTree("\(data)/\(log)")
        } else {
            #expect(refusal { try cluster.start([1]) }.contains("or move it to \(metadata)"))
            try files.rename("\(data)/\(log)", to: "\(metadata)/\(log)")
        }
        try cluster.start([1])
        #expect(try directoryID(of: metadata) == voter)
        #expect(try directoryID(of: data) != voter)
        try eventually { (try? cluster.connect(to: 1).values("t", from: 0)) == ["kept"] }
    }

    @Test("--format and --recover-quorum find the metadata's own directory")
    func commands() throws {
        let cluster = try ClusterFixture(of: 1, quorum: .found(at: [1]))
        let (data, metadata) = ("\(cluster.directory)/1", "\(cluster.directory)/metadata")
        cluster.ownSettings[1] = ["metadata.log.dir=\(metadata)"]
        try cluster.format(1, as: "\(UUID128.random(PosixRandom()))", "--standalone")
        #expect(try [data, metadata].map(logs) == [[], [log]])
        #expect(try directoryID(of: metadata) != directoryID(of: data))
        try cluster.start([1])
        cluster.stop(1)

        let settings = [
            "log.dirs=\(data)", "metadata.log.dir=\(metadata)", "controller.listener.names=C",
            "listeners=PLAINTEXT://127.0.0.1:0,C://127.0.0.1:\(cluster.ports[0])",
        ]
        let command = DaemonCommandLine(.brokerd, files: files, hostName: "here")
        let parsed = command.parse(settings.flatMap { ["--override", $0] } + ["--recover-quorum"])
        guard case .recover(let recovery) = parsed else { throw FixtureError("\(parsed)") }
        #expect(try recovery.run(.posix(log: cluster.log)).contains("the only voter already"))
    }
}

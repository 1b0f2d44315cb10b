import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("Log directories that cannot be used, and logs that cannot be opened")
struct UnusableDirectoriesTests {
    private let files = PosixFileSystem()

    /// Puts something in the way: a directory where a file is expected, or the other way round.
    private func block(_ path: String, keeping aside: String) throws {
        let attributes = try files.attributes(path)
        if attributes != nil { try files.rename(path, to: aside) }
        if attributes?.kind == .directory {
            _ = try files.open(path, .replace)
        } else {
            try files.createDirectory(path)
        }
    }

    private func unblock(_ path: String, from aside: String) throws {
        removeTree(path)
        if try files.attributes(path) != nil { try files.remove(path) }
        try files.rename(aside, to: path)
    }

    @Test(
        "the broker starts without one that cannot be used, unless it holds the metadata",
        arguments: ["", "/.lock", "/meta.properties"])
    func unusable(obstacle: String) throws {
        let fixture = try BrokerFixture()
        let directories = ["data", "second"].map { "\(fixture.directory)/\($0)" }
        let aside = "\(fixture.directory)/aside"
        try fixture.restart(with: ["log.dirs=\(directories.joined(separator: ","))"])
        let before = try fixture.connect()
        try before.createTopic("t", partitions: 4)
        for partition in 0..<4 as Range<Int32> {
            let record = try batch(["p\(partition)"])
            #expect(try before.produce("t", record, partition: partition).errorCode == 0)
        }

        try fixture.restart { _ in try block(directories[1] + obstacle, keeping: aside) }
        let client = try fixture.connect()
        let codes = try (0..<4).map {
            try client.produce("t", batch(["x"]), partition: $0).errorCode
        }
        let offline = ErrorCode.kafkaStorageError.rawValue
        #expect(Set(codes) == [0, offline], "\(codes)")
        #expect(
            fixture.log.all.contains {
                $0.hasPrefix("error")
                    && $0.contains("log directory \(directories[1]) cannot be used")
            }, "\(fixture.log.all)")
        var request = DescribeLogDirsRequest()
        request.topics = nil
        let described = try client.call(request).results
        #expect(described.map(\.logDir) == directories)
        #expect(described.map(\.errorCode) == [0, offline])

        try fixture.restart { _ in try unblock(directories[1] + obstacle, from: aside) }
        for partition in 0..<4 as Range<Int32> {
            let expected = ["p\(partition)"] + (codes[Int(partition)] == 0 ? ["x"] : [])
            #expect(
                try fixture.connect().values("t", from: 0, partition: partition) == expected)
        }

        let told = refusal {
            try fixture.restart { _ in try block(directories[0] + obstacle, keeping: aside) }
        }
        #expect(told.contains(directories[0]), "\(told)")
        try unblock(directories[0] + obstacle, from: aside)
        try fixture.restart()
        #expect(try fixture.connect().values("t", from: 0).first == "p0")
    }

    @Test("no cluster is founded while a directory cannot be used: the metadata may be in it")
    func foundingWithout() throws {
        let fixture = try filled()
        let (old, new) = ("\(fixture.directory)/data", "\(fixture.directory)/new")
        let aside = "\(fixture.directory)/aside"
        let told = refusal {
            try fixture.restart(with: ["log.dirs=\(new),\(old)"]) { _ in
                try block("\(old)/.lock", keeping: aside)
            }
        }
        #expect(told.contains("\(old)/.lock"), "\(told)")
        #expect(try files.attributes("\(new)/meta.properties") == nil)
    }

    @Test("two directories with one directory.id are both named, with what to do")
    func sameID() throws {
        let fixture = try filled()
        let directories = ["data", "second"].map { "\(fixture.directory)/\($0)" }
        let properties = directories.map { "\($0)/meta.properties" }
        let text = try files.readAll(properties[0], limit: 4096).text ?? ""
        let told = refusal {
            try fixture.restart(with: ["log.dirs=\(directories.joined(separator: ","))"]) { _ in
                try files.createDirectory(directories[1])
                try files.open(properties[1], .replace).write(Bytes(text), at: 0)
            }
        }
        for path in properties { #expect(told.contains(path), "\(told)") }
        #expect(told.contains("remove the line directory.id"), "\(told)")
        // As advised.
        let lines = text.split(separator: "\n").filter { !$0.hasPrefix("directory.id") }
        try files.open(properties[1], .replace)
            .write(Bytes(lines.joined(separator: "\n")), at: 0)
        try fixture.restart()
        #expect(try fixture.connect().values("t", from: 0) == ["kept"])
    }

    @Test("a partition's directory is no log directory, and nothing is founded in it")
    func partitionDirectory() throws {
        let fixture = try filled()
        let data = "\(fixture.directory)/data"
        var before: [String] = []
        let told = refusal {
            try fixture.restart(with: ["log.dirs=\(data)/t-0"]) { _ in
                before = try files.list("\(data)/t-0")
            }
        }
        #expect(told.contains("\(data)/t-0 is the directory of a partition"), "\(told)")
        #expect(try files.list("\(data)/t-0") == before)
    }

    @Test("a partition whose directory was deleted starts over, and the log says so")
    func deletedPartition() throws {
        let fixture = try filled()
        func lines() -> [String] { fixture.log.all.filter { $0.contains("begin empty") } }
        try fixture.restart()
        #expect(lines().isEmpty, "\(lines())")
        try fixture.restart { data in removeTree("\(data)/t-0") }
        #expect(try fixture.connect().values("t", from: 0) == [])
        #expect(lines().count == 1 && lines()[0].hasPrefix("warn"), "\(lines())")
        #expect(lines().first?.contains("t-0") == true, "\(lines())")
    }

    @Test(
        "appends that are refused because the log cannot be opened leave one line, with the reason")
    func unopenable() throws {
        let fixture = try filled()
        let path = "\(fixture.directory)/data/t-0/00000000000000000000.log"
        let aside = "\(fixture.directory)/aside"
        try fixture.restart { _ in try block(path, keeping: aside) }
        let client = try fixture.connect()
        for _ in 0..<3 {
            #expect(
                try client.produce("t", batch(["x"])).errorCode
                    == ErrorCode.kafkaStorageError.rawValue)
        }
        let lines = fixture.log.all.filter { $0.contains("log t-0 cannot be opened") }
        #expect(lines.count == 1 && lines.first?.contains(path) == true, "\(fixture.log.all)")
        // Once it can be, it is, and the next failure is told again.
        try unblock(path, from: aside)
        #expect(try client.produce("t", batch(["x"])).errorCode == 0)
        #expect(try client.values("t", from: 0) == ["kept", "x"])
    }
}

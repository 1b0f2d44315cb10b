import ApusConnectData
import ApusConnectHarness
import ApusConnectors
import ApusEvents
import ApusJSONText
import ApusPrimitives
import Foundation
import LogCore
import Testing

@testable import ApusConnectFiles

/// A file in a directory that goes with it.
private final class Scratch: Sendable {
    let directory = NSTemporaryDirectory() + "apus-files-" + UUID().uuidString
    let files = PosixFileSystem()
    var path: String { directory + "/a.txt" }

    init(_ content: Bytes? = nil) throws {
        try files.createDirectory(directory)
        if let content { try append(content) }
    }

    deinit { files.removeTree(directory) }

    func append(_ bytes: Bytes, to suffix: String = "") throws {
        let file = try files.open(path + suffix, .create)
        try file.write(bytes, at: file.size())
    }

    func append(_ text: String, to suffix: String = "") throws {
        try append(Bytes(text), to: suffix)
    }
    func overwrite(_ text: String) throws {
        try files.open(path, .replace).write(Bytes(text), at: 0)
    }
    func text(_ suffix: String = "") throws -> String? {
        try files.readAll(path + suffix, limit: .max).text
    }

    func follower(after position: FilePosition = FilePosition()) -> FollowedFile {
        FollowedFile(path, after: position, host: ConnectHost())
    }

    func settings(_ role: String, _ more: String) -> String {
        """
        name=\(role)
        connector.class=FileStream\(role)
        file=\(path)
        value.converter=StringConverter
        \(more)
        """
    }
}

extension FollowedFile {
    /// The lines up to the third step without any, with a mark where it starts again.
    fileprivate mutating func drain() throws -> [String] {
        var found: [String] = []
        var idle = 0
        while idle < 3 {
            switch try step() {
            case .lines(let window):
                found += window.lines.map { $0.isTooLong ? "(long)" : $0.content.text ?? "(bad)" }
            case .replaced: found.append("(again)")
            case .missing, .waiting: idle += 1
            }
        }
        return found
    }

    fileprivate mutating func storedPosition() throws -> FilePosition {
        guard case .lines(let window) = try step() else { throw CancellationError() }
        return try FilePosition(window.end.json)
    }
}

@Suite struct FileConnectorTests {
    @Test("the lines are the same wherever a writer pauses", arguments: 0...19)
    func lineEnds(cut: Int) throws {
        let content = Bytes("\u{feff}a\r\n\r\né\rc\n\nd\rrest")
        let scratch = try Scratch()
        var file = scratch.follower()
        var lines = try file.drain()
        for part in [0..<cut, cut..<content.count] {
            try scratch.append(content.slice(part))
            lines += try file.drain()
        }
        #expect(lines == ["a", "", "é", "c", "", "d"])
    }

    @Test("a rotated file is read to its end before the new one")
    func rotation() throws {
        let scratch = try Scratch(Bytes("1\n"))
        var file = scratch.follower()
        var lines = try file.drain()
        try scratch.files.rename(scratch.path, to: scratch.path + ".1")
        try scratch.append("")
        lines += try file.drain()
        try scratch.append("2\n3", to: ".1")
        try scratch.append("4\n5\n6\n7\n")
        #expect(try lines + file.drain() == ["1", "2", "3", "(again)", "4", "5", "6", "7"])
    }

    @Test(
        "a file with other content is read again, whether or not the source was running",
        arguments: [
            ("x\n", ["(again)", "x"]), ("x\ny\n", ["(again)", "x", "y"]), ("", ["(again)"]),
            ("x\nb\nc\n", ["(again)", "x", "b", "c"]), ("a\nb\nc\n", ["c"]),
        ])
    func replacement(content: String, expected: [String]) throws {
        let scratch = try Scratch(Bytes("a\nb\n"))
        var running = scratch.follower()
        var restarted = scratch.follower(after: try running.storedPosition())
        try scratch.overwrite(content)
        #expect(try [running.drain(), restarted.drain()] == [expected, expected])
    }

    @Test("an operator's position counts, even beside the former checksum")
    func operatorsPosition() throws {
        let scratch = try Scratch(Bytes("a\nb\n"))
        var first = scratch.follower()
        var members = try #require(try first.storedPosition().json.members)
        members["position"] = 2
        var moved = scratch.follower(after: try FilePosition(.object(members)))
        #expect(try moved.drain() == ["b"])
        #expect(throws: ConnectError.self) { try FilePosition(["position": -1]) }
    }

    @Test("a line that is too long is reported once, also across a restart")
    func longLine() throws {
        let scratch = try Scratch(
            Bytes([UInt8](repeating: 0x61, count: FileWindow.mostLineBytes + 9)))
        var first = scratch.follower()
        guard case .lines(let window) = try first.step() else { throw CancellationError() }
        try scratch.append("end\nnext\n")
        var restarted = scratch.follower(after: try FilePosition(window.end.json))
        #expect(try window.lines.map(\.isTooLong) == [true] && restarted.drain() == ["next"])
    }

    @Test(
        "a file that is not UTF-8 stops the source with the cause",
        arguments: [
            ([0xff, 0xfe, 0x61, 0, 10, 0], "is UTF-16"), ([0x61, 0, 10, 0], "is UTF-16"),
            ([0x61, 10, 0xe9, 10], "the line at byte 2 of"),
        ] as [([UInt8], String)])
    func encodings(content: [UInt8], cause: String) async throws {
        let scratch = try Scratch(Bytes(content))
        let error = await #expect(throws: ConnectError.self) {
            try await ConnectBench().run(scratch.settings("Source", "topic=t"))
        }
        #expect(error?.description.contains(cause) == true)
    }

    @Test("lines go through a topic into a file, and a bad one is set aside")
    func throughATopic() async throws {
        let input = try Scratch(Bytes([0x61, 10, 0xe9, 10, 0x62, 10]))
        let output = try Scratch(Bytes("old"))
        let bench = try ConnectBench()
        let tolerant = "topic=t\nerrors.tolerance=all\nerrors.deadletterqueue.topic.name=bad"
        try await bench.running(input.settings("Source", tolerant)) { _ in
            _ = try await bench.records(of: "t", atLeast: 2)
        }
        try await bench.run(output.settings("Sink", "topics=t"))
        #expect(try await bench.records(of: "bad").count == 1)
        #expect(try output.text() == "old\na\nb\n")
    }

    @Test("the status says that a last line has no end, and the line comes whole once it has")
    func lastLine() async throws {
        let input = try Scratch(Bytes("a\nb"))
        let bench = try ConnectBench()
        try await bench.running(input.settings("Source", "topic=t")) { run in
            try await bench.messages.wait { $0.contains { $0.contains("line break") } ? () : nil }
            #expect(run.status.warnings.map { $0.hasPrefix("the last line of") } == [true])
            try input.append("c\n")
            let lines = try await bench.records(of: "t", atLeast: 2)
            #expect(lines.map { $0.value?.count } == [1, 2])
        }
    }

    @Test(
        "the sink removes only a line that it has torn itself",
        arguments: [
            ("a\nb\nto", "2 9", "a\nb\nz\n"), ("a\nto", "2 9", "a\nz\n"),
            ("a\nto", "", "a\nto\nz\n"),
            ("a\nlonger", "2 4", "a\nlonger\nz\n"), ("mine", "4 9", "mine\nz\n"),
        ])
    func tornLine(content: String, note: String, expected: String) throws {
        let scratch = try Scratch(Bytes(content))
        try scratch.files.replace(scratch.directory + "/.a.txt.appending", with: Bytes(note))
        #expect(try AppendedFile(path: scratch.path, host: ConnectHost()).append(Bytes("z\n")))
        #expect(
            try scratch.text() == expected && scratch.files.list(scratch.directory) == ["a.txt"])
    }

    @Test("several sinks share a file while it is rotated, and no line is overwritten")
    func sharedFile() async throws {
        let scratch = try Scratch(Bytes("first\n"))
        let file = AppendedFile(path: scratch.path, host: ConnectHost())
        try await withThrowingTaskGroup(of: Void.self) { group in
            for writer in 0..<3 {
                group.addTask {
                    for line in 0..<10 {
                        while try !file.append(Bytes("\(writer)-\(line)\n")) { await Task.yield() }
                        if writer == 0, line == 4 {
                            try scratch.files.rename(scratch.path, to: scratch.path + ".1")
                        }
                    }
                }
            }
            try await group.waitForAll()
        }
        let lines = try ["", ".1"].compactMap(scratch.text).joined().split(separator: "\n")
        #expect(lines.count == 31 && Set(lines).count == 31)
    }

    @Test("a confined host refuses other directories and the standard streams")
    func confinement() throws {
        let scratch = try Scratch()
        let other = try Scratch()
        var host = ConnectHost()
        host.confinement = ConnectHost.Confinement()
        host.confinement?.fileDirectories = [scratch.directory]
        let refused = [
            scratch.settings("Sink", "topics=t"), other.settings("Sink", "topics=t"),
            scratch.settings("Sink", "topics=t\nfile="),
            scratch.settings("Source", "topic=t\nfile="),
        ].map { ConnectSettings(lines: $0).problems(host: host).map { $0.prefix(5) } }
        #expect(refused == [[], ["file:"], ["file:"], ["file:"]])
        // A link that is made later is found when the file is opened.
        try other.append("kept")
        try FileManager.default.createSymbolicLink(
            atPath: scratch.path, withDestinationPath: other.path)
        #expect(throws: ConnectError.self) {
            try AppendedFile(path: scratch.path, host: host).append(Bytes("z\n"))
        }
    }
}

import ApusLogEngine
import ApusPrimitives
import Synchronization
import Testing

/// Logs whose last commits went through the journal.
private struct JournaledLogs {
    let scene: Scene
    let directory: LogDirectory
    let logs: [Log]

    init(_ count: Int = 2, openFiles: Int? = nil) throws {
        let scene = try Scene()
        self.scene = scene
        directory = try LogDirectory.open(scene.path, world: scene.world, openFiles: openFiles)
        logs = try directory.createLogs(
            (0..<Int32(count)).map {
                .init(
                    partition: TopicPartition(topic: "t", partition: PartitionIndex($0)),
                    topicID: TopicID(high: 1, low: 2), configuration: scene.configuration)
            })
        for _ in 0..<4 { _ = try commit(["value"]) }
    }

    /// Appends each value to the first two logs, and commits them. Returns how often the commit has read a file.
    func commit(_ values: [String], after action: () throws -> Void = {}) throws -> Int {
        let chosen = logs.prefix(2)
        for log in chosen { for value in values { try log.append(value) } }
        try action()
        let before = scene.faults.reads.load(ordering: .relaxed)
        for case let error? in Log.commit(try chosen.map { ($0, try $0.logEndOffset) }) {
            throw error
        }
        return scene.faults.reads.load(ordering: .relaxed) - before
    }

    /// Whether the journal has the first log from its first entry to the log's end.
    var isJournalComplete: Bool {
        get throws {
            let journal = try JournalFile.read(in: scene.path, PosixFileSystem())
            let run = try #require(journal?.segments.first?.runs.first)
            let segment = try scene.content(LogFileName.name(.zero, .log))
            return run.bytes == segment.slice(run.position..<segment.count)
        }
    }
}

@Suite struct TailCopyTests {
    @Test("short appends reach the journal without a read of their segment")
    func short() throws {
        let logs = try JournaledLogs()
        #expect(try logs.commit(["a"]) == 0)
        #expect(try logs.commit(["b", "c", "d"]) == 0)
        #expect(try logs.isJournalComplete)
    }

    @Test("a long tail is read, and the next short one is not")
    func long() throws {
        let logs = try JournaledLogs()
        #expect(try logs.commit(["a", String(repeating: "x", count: 4096), "b"]) == 2)
        #expect(try logs.commit(["c"]) == 0)
        #expect(try logs.isJournalComplete)
    }

    @Test("a tail is read if its segment was closed before it was synced")
    func closed() throws {
        let logs = try JournaledLogs(20, openFiles: 16)
        let reads = try logs.commit(["a"]) {
            for _ in 0..<3 { for log in logs.logs.dropFirst(2) { try log.append("other") } }
        }
        #expect(reads == 2)
        #expect(try logs.isJournalComplete)
    }

    @Test("records that a truncation has replaced do not reach the journal")
    func truncated() throws {
        let logs = try JournaledLogs()
        try logs.logs[0].append("old")
        try logs.logs[0].truncate(to: Offset(4))
        for value in ["new", "two", "end"] { _ = try logs.commit([value]) }
        #expect(try logs.isJournalComplete)
    }
}

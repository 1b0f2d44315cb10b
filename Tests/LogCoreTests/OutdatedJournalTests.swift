import ApusLogEngine
import ApusPrimitives
import Testing

@Suite("A journal that an earlier release has ignored")
struct OutdatedJournalTests {
    private static let segment = "00000000000000000000.log"
    private let files = PosixFileSystem()

    /// A cleanly stopped directory with a journal of the record "second".
    ///
    /// - Parameter isCut: the segment lacks that record.
    private func stopped(isCut: Bool) throws -> (Scene, segmentSize: Int) {
        let scene = try Scene()
        let (directory, log) = try scene.create()
        let other = try directory.createLog(
            TopicPartition(topic: "u", partition: PartitionIndex(0)),
            topicID: TopicID(high: 3, low: 4), configuration: scene.configuration)
        var contents: [Bytes] = []
        for value in ["first", "second"] {
            try log.append(value)
            try other.append(value)
            let end = try log.logEndOffset
            for case let error? in Log.commit([(log, end), (other, end)]) { throw error }
            contents.append(try scene.content(Self.segment))
        }
        let journal = try files.readAll(JournalFile.path(in: scene.path), limit: 1 << 20)
        if isCut { try log.truncate(to: Offset(1)) }
        try directory.close()
        try files.createDirectory(scene.path + "/" + JournalFile.directoryName)
        try files.open(JournalFile.path(in: scene.path), .replace).write(journal, at: 0)
        return (scene, contents[isCut ? 0 : 1].count)
    }

    @Test("readers do not get records that the next owner will not have")
    func readers() throws {
        let (scene, size) = try stopped(isCut: true)
        let path = scene.partitionPath + "/" + Self.segment
        #expect(try JournaledFiles(files).readAll(path, limit: 4096).count == size)
    }

    @Test("it is kept if it has the only copy of a record, and can be put back")
    func kept() throws {
        let (scene, _) = try stopped(isCut: true)
        let (directory, log) = try scene.reopen()
        #expect(try log.values() == ["first"])
        let kept = try #require(directory.keptJournals.first)
        #expect(kept.reason == .dropped && scene.lines.contains(kept.path))
        try directory.close()
        try files.createDirectory(scene.path + "/" + JournalFile.directoryName)
        try files.rename(kept.path + "/entries", to: JournalFile.path(in: scene.path))
        try files.remove(scene.path + "/" + LogDirectory.markerName)
        let (next, restored) = try scene.reopen()
        #expect(try restored.values() == ["first", "second"])
        try next.close()
    }

    @Test("nothing is left of it if the segments have its records")
    func removed() throws {
        let (scene, _) = try stopped(isCut: false)
        try scene.open().close()
        #expect(try !files.list(scene.path).contains { $0.hasPrefix("apus-journal") })
    }
}

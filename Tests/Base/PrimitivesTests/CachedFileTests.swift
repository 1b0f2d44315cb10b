import ApusPrimitives
import Testing

@Suite("The page cache of this machine's files") struct CachedFileTests {
    @Test("writing back and freeing pages change no byte, also through a descriptor for reading")
    func content() throws {
        let files = PosixFileSystem()
        let path = "/tmp/apus-cached-\(PosixRandom().next())"
        defer { try? files.remove(path) }
        let content = Bytes((0..<300_000).map { UInt8(truncatingIfNeeded: $0 / 7) })
        try files.open(path, .replace).write(content, at: 0)
        let file = try #require(try files.open(path, .read) as? any CachedFile)
        try file.startWriteBack(0..<100_000)
        try file.finishWriteBack(0..<1 << 30)
        // The system calls take an empty range for the rest of the file.
        file.dropPages(0..<0)
        #expect(file.isCached(0..<content.count))
        file.dropPages(0..<1 << 30)
        #expect(try files.readAll(path, limit: content.count) == content)
        #expect(file.roomForOldPages > 0)
    }
}

import ApusPrimitives
import Glibc
import Testing

@Suite("The page cache of this machine's files") struct CachedFileTests {
    @Test("writing back and freeing pages change no byte, also through a descriptor for reading")
    func content() throws {
        let written = try WrittenFile()
        let file = written.reader
        try file.startWriteBack(0..<100_000)
        try file.finishWriteBack(0..<1 << 30)
        // The system calls take an empty range for the rest of the file.
        file.dropPages(0..<0)
        #expect(file.isCached(WrittenFile.whole) == true)
        file.dropPages(0..<1 << 30)
        let found = try PosixFileSystem().readAll(written.path, limit: WrittenFile.whole.count)
        #expect(found == WrittenFile.content)
        #expect(file.roomForOldPages > 0)
    }

    /// Another program's sync may clean any page at any time, so no test requires that one stays dirty.
    @Suite(
        .enabled(
            if: WrittenFile.showsDirtyPages,
            "it needs Linux 6.5, and /tmp on a disk without an overlay"))
    struct Pages {
        @Test("starting a write-back leaves no page of the range dirty")
        func start() throws {
            let written = try WrittenFile()
            let tail = WrittenFile.whole.count / 2..<WrittenFile.whole.count
            try written.reader.startWriteBack(tail)
            #expect(written.pages(in: tail)?.dirty == 0)
        }

        @Test("finishing one waits for the disk, and keeps the pages")
        func finish() throws {
            let written = try WrittenFile()
            try written.reader.finishWriteBack(WrittenFile.whole)
            let pages = try #require(written.pages())
            #expect(pages.dirty == 0 && pages.beingWritten == 0 && pages.cached > 0)
        }

        @Test("pages that are on the disk are freed, and a read brings them back")
        func drop() throws {
            let written = try WrittenFile()
            try written.writer.synchronize()
            let before = try #require(written.pages())
            written.reader.dropPages(WrittenFile.whole)
            #expect(try #require(written.pages()).cached < before.cached)
            #expect(written.reader.isCached(WrittenFile.whole) == false)
            _ = try PosixFileSystem().readAll(written.path, limit: WrittenFile.whole.count)
            #expect(written.reader.isCached(WrittenFile.whole) == true)
        }
    }
}

/// A temporary file that has just been written, and what the kernel says of its pages.
private final class WrittenFile {
    static let whole = 0..<1 << 20
    static let content = Bytes(whole.map { UInt8(truncatingIfNeeded: $0 / 7) })

    /// A sync may come between the write and the question, so it tries several times.
    static let showsDirtyPages = (0..<5).contains { _ in
        (try? WrittenFile())?.pages()?.dirty ?? 0 > 0
    }

    let path = "/tmp/apus-cached-\(PosixRandom().next())"
    let writer: any File
    let reader: any CachedFile

    init() throws {
        writer = try PosixFileSystem().open(path, .create)
        try writer.write(Self.content, at: 0)
        let opened = try PosixFileSystem().open(path, .read)
        reader = try #require(opened as? any CachedFile)
    }

    deinit { try? PosixFileSystem().remove(path) }

    /// By the system call `cachestat`, which libc does not wrap. nil if the kernel lacks it.
    func pages(in range: Range<Int> = whole) -> (cached: Int, dirty: Int, beingWritten: Int)? {
        typealias Call =
            @convention(c) (Int, Int, UnsafePointer<Int>, UnsafeMutablePointer<Int>, Int) -> Int
        let syscall = unsafe unsafeBitCast(dlsym(nil, "syscall"), to: Call.self)
        let descriptor = unsafe open(path, O_RDONLY | O_CLOEXEC)
        defer { close(descriptor) }
        let cachestat = 451
        var counts = [Int](repeating: 0, count: 5)
        let result = unsafe syscall(
            cachestat, Int(descriptor), [range.lowerBound, range.count], &counts, 0)
        return result == 0 ? (counts[0], counts[1], counts[2]) : nil
    }
}

import ApusLogEngine
import ApusPrimitives
import Synchronization
import Testing

@Suite("The tail of a log is set aside before it is truncated") struct TruncatedTailTests {
    private func logFiles(in directory: String) throws -> [[UInt8]] {
        let files = PosixFileSystem()
        return try files.list(directory).filter { $0.hasSuffix(".log") }.map {
            try files.readAll("\(directory)/\($0)", limit: 1 << 20).array
        }
    }

    @Test("the copy has the batches of all later segments, is made once, and outlasts a restart")
    func segments() throws {
        let scene = try Scene { $0.segmentBytes = 150 }
        let (directory, log) = try scene.create()
        for value in ["a", "b", "c", "d", "e", "f"] { try log.append(value) }
        try log.flush()
        let whole = try logFiles(in: scene.partitionPath)
        try #require(whole.count == 3)
        let path = try #require(try log.setAsideTail(from: Offset(1)))
        #expect(try log.setAsideTail(from: Offset(1)) == path)
        #expect(try log.setAsideTail(from: Offset(6)) == nil)
        try log.truncate(to: Offset(1))
        let kept = try logFiles(in: scene.partitionPath) + logFiles(in: path)
        try directory.close()
        #expect(Array(kept.joined()) == Array(whole.joined()))
        let (reopened, _) = try scene.reopen()
        #expect(reopened.truncatedTails.map { "\(reopened.path)/\($0)" } == [path])
    }

    @Test("a full disk leaves no half copy, and the directory stays online")
    func fullDisk() throws {
        let scene = try Scene()
        let (directory, log) = try scene.create()
        for value in ["a", "b"] { try log.append(value) }
        scene.faults.plan.withLock { $0.room = 10 }
        #expect(logError { _ = try log.setAsideTail(from: .zero) } != nil)
        scene.faults.plan.withLock { $0.room = nil }
        #expect(!directory.isOffline && directory.truncatedTails.isEmpty)
        #expect(try log.setAsideTail(from: .zero) != nil)
        #expect(directory.truncatedTails.count == 1)
    }
}

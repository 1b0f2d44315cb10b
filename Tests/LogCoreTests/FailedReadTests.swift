import ApusLogEngine
import ApusPrimitives
import Synchronization
import Testing

@Suite("A read fails in the middle of a change to a log")
struct FailedReadTests {
    @Test("a truncation is done wholly or not at all, or the directory goes offline")
    func truncation() throws {
        var failures = 0
        while try truncate(failingRead: failures + 1) { failures += 1 }
        #expect(failures >= 2)
    }

    /// Returns whether the truncation got as far as that read.
    private func truncate(failingRead number: Int) throws -> Bool {
        let scene = try Scene { $0.segmentBytes = 300 }
        var (directory, log) = try scene.create()
        for sequence in 0..<10 { try log.append(1, from: Int32(sequence)) }
        try log.flush()
        let expected = Array(try log.values().prefix(4)) + ["next"]
        let failing = scene.faults.reads.load(ordering: .relaxed) + number
        scene.faults.plan.withLock { $0.failingRead = failing }
        let hasFailed = (try? log.truncate(to: Offset(4))) == nil
        scene.faults.plan.withLock { $0.failingRead = nil }
        if directory.isOffline {
            try? directory.close()
            (directory, log) = try scene.reopen()
        }
        // As a follower does, whose leader still says that the logs diverge.
        try log.truncate(to: Offset(4))
        #expect(try log.append(1, from: 3).duplicate, "read \(number)")
        #expect(try log.append("next").firstOffset == Offset(4), "read \(number)")
        try directory.close()
        (directory, log) = try scene.reopen()
        #expect(try log.values() == expected, "read \(number)")
        try directory.close()
        return hasFailed
    }
}

import ApusPrimitives
import Synchronization
import Testing

@testable import ApusLogEngine

@Suite struct LogStartCrashTests {
    @Test("a checkpoint during the deletion of a segment keeps the log start that hides it")
    func checkpointDuringDeletion() throws {
        let scene = try Scene.compacted()
        let (directory, log) = try scene.create()
        try log.put(("a", "1"), at: scene.now)
        try log.rollByFilling(at: scene.now)
        try log.flush()
        let segments = try scene.names().filter { $0.hasSuffix(".log") }.sorted()
        let start = Offset(try #require(Int64(segments[1].dropLast(4))))
        try log.advanceLogStart(to: start)
        try directory.writeCheckpoints()

        let (path, copy) = (scene.path, scene.directory.path + "/copy")
        let hasCrashed = Atomic(false)
        scene.faults.plan.withLock {
            $0.onDiskWait = { file in
                guard file.contains("/00000000000000000000."),
                    !hasCrashed.exchange(true, ordering: .relaxed)
                else { return }
                #expect(throws: Never.self) {
                    try directory.writeCheckpoints()
                    try TemporaryDirectory.copy(path, to: copy)
                }
            }
        }
        #expect(try log.applyRetention(now: scene.now) == 1)
        scene.faults.plan.withLock { $0.onDiskWait = nil }
        try directory.close()

        let again = try scene.open(copy: copy)
        #expect(try again.log(scene.partition)?.logStartOffset == start)
        try again.close()
    }
}

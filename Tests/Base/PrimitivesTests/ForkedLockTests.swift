import ApusPrimitives
import ApusTestSupport
import Testing

@Suite("A lock after a fork")
struct ForkedLockTests {
    @Test("a child cannot release its parent's lock, and does not keep it")
    func forkedChild() async {
        await #expect(processExitsWith: .success) {
            let (files, path) = (PosixFileSystem(), "/tmp/apus-\(UUID128.random(PosixRandom()))")
            defer { try? files.remove(path) }
            var lock = try files.lock(path)
            #expect(lock != nil)
            let dropping = try ForkedChild {
                lock = nil
                return true
            }
            #expect(dropping.hasSucceeded)
            #expect(try files.lock(path) == nil)

            let keeping = try ForkedChild { true }
            lock = nil
            #expect(try files.lock(path) != nil)
            withExtendedLifetime((dropping, keeping)) {}
        }
    }
}

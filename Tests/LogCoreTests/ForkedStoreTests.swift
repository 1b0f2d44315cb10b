import ApusPrimitives
import ApusTestSupport
import LogCore
import Testing

@Suite("A store after a fork")
struct ForkedStoreTests {
    @Test("a child that closes and drops its copy leaves the store to its parent")
    func childDropsStore() async {
        await #expect(processExitsWith: .success) { try Self.dropInChild() }
    }

    private static func dropInChild() throws {
        let directory = try TemporaryDirectory(logs: "store")
        let path = directory.path + "/store"
        var options = LogStore.Options()
        // These would start threads, whose locks the child could inherit.
        options.housekeepingInterval = nil
        options.managesPageCache = false
        var store: LogStore? = try LogStore.open(path, options: options)
        try store?.createTopic("t").append("before", durability: .synced)

        let child = try ForkedChild {
            let isRefused = (try? store?.close()) == nil
            store = nil
            return isRefused
        }
        #expect(child.hasSucceeded)
        #expect(try PosixFileSystem().lock(path + "/.lock") == nil)
        try store?.topic("t").append("after", durability: .synced)
        try store?.close()

        let again = try LogStore.open(path, options: options)
        #expect(again.recovery.wasClosedCleanly)
        #expect(try again.topic("t").values == ["before", "after"])
        try again.close()
        withExtendedLifetime((child, directory)) {}
    }
}

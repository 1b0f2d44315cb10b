import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("A store that nobody refers to")
struct AbandonedStoreTests {
    @Test("its directory can be opened at once, even while a background thread is still finishing")
    func lockIsReleased() throws {
        let directory = try TemporaryDirectory()
        func abandon() throws -> Compactor {
            let store = try LogStore.open(directory.path)
            try store.createTopic("feed").append("one")
            return store.compactor
        }
        try withExtendedLifetime(abandon()) {
            let store = try LogStore.open(directory.path)
            #expect(try store.topic("feed").values == ["one"])
            try store.close()
        }
    }
}

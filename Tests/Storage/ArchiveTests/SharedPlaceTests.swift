import ApusPrimitives
import Testing

@testable import LogCore

@Suite("An archive and a restore beside a user's files")
struct SharedPlaceTests {
    private let scene = Scene()

    private func put(_ path: String) throws {
        try scene.world.files.createDirectory(
            "/" + path.split(separator: "/").dropLast().joined(separator: "/"))
        try scene.world.files.open(path, .replace).write(Bytes("a user's"), at: 0)
    }

    private func has(_ path: String) -> Bool {
        (try? scene.world.files.readAll(path, limit: 100)) == Bytes("a user's")
    }

    @Test("a new archive does not replace an object that has its identity's key")
    func identity() throws {
        try put("/bucket/store/identity")
        let store = try scene.open("/store", scene.settings())
        #expect(failure(store.archiveNow).contains("store/identity that is not an archive's"))
        #expect(has("/bucket/store/identity"))
        try scene.world.files.remove("/bucket/store/identity")
        try store.archiveNow()
    }

    @Test(
        "a sweep deletes the objects of a deleted topic, and none among them that it did not write")
    func sweep() throws {
        let store = try scene.open("/store", scene.settings())
        try store.createTopic("t").append("own")
        try store.archiveNow()
        let piece = try #require(try scene.objects.keys("store/logs/").first)
        let others = [piece + ".bak", "store/catalogs/notes", "upload.tmp"].map { "/bucket/" + $0 }
        for path in others { try put(path) }
        try store.deleteTopic("t")
        for _ in 0..<4 {
            scene.clock.advance(7_200_000)
            try store.archiveNow()
            try store.runArchivePass()
        }
        #expect(try scene.objects.keys("store/logs/") == [piece + ".bak"])
        #expect(others.allSatisfy(has))
    }

    @Test("a restore that begins again leaves what a user has added")
    func restore() throws {
        let store = try scene.open("/store", scene.settings())
        try store.createTopic("t").append("own")
        try store.archiveNow()
        try scene.world.files.createDirectory("/new")
        try ArchiveLedger(phase: .restoring, identity: .zero, writer: 1)
            .write(in: "/new", scene.world.files)
        let others = ["/new/letter.txt", "/new/papers/one", "/new/invoices-2024/upload.tmp"]
        let begun = ["/new/t-0/partition.metadata", "/new/t-0/00000000000000000000.log"]
        for path in others + begun { try put(path) }
        try LogStore.restore(from: scene.settings(), to: "/new", world: scene.world)
        #expect(others.allSatisfy(has))
        #expect(try scene.open("/new", nil).topics().map(\.name) == ["t"])
    }
}

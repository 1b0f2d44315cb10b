internal import ApusBrokerHarness
internal import ApusPrimitives
internal import Foundation
internal import Testing

@testable internal import LogCore

@Suite("The rights of files", .timeLimit(.minutes(5))) struct FileRightsTests {
    private let place: Place

    init() throws { place = try Place() }

    private func rights(_ name: String) throws -> Int {
        let attributes = try FileManager.default.attributesOfItem(atPath: "\(place.path)/\(name)")
        return try #require(attributes[.posixPermissions] as? NSNumber).intValue
    }

    /// Creates a directory as somebody else would, or changes its rights.
    @discardableResult private func prepare(_ name: String, _ rights: Int) throws -> String {
        let path = "\(place.path)/\(name)"
        try PosixFileSystem().createDirectory(path)
        try FileManager.default.setAttributes([.posixPermissions: rights], ofItemAtPath: path)
        return path
    }

    @Test(
        "others have no rights in a broker's directory or its backup, and the group keeps its own")
    func cluster() async throws {
        let desk = try Desk(["log.dirs=\(try prepare("data", 0o775))"])
        await desk("produce t", input: "a\n")
        await desk("backup \(try prepare("backup", 0o755))")
        #expect(try rights("data") == 0o770 && rights("backup") == 0o750)
        #expect(try rights("data/t-0/00000000000000000000.log") & 0o007 == 0)
        for name in try FileManager.default.subpathsOfDirectory(atPath: place.path + "/backup") {
            #expect(try rights("backup/\(name)") & 0o007 == 0, "\(name)")
        }
    }

    @Test("a store and its backup are private")
    func store() throws {
        let store = try LogStore.open(try prepare("store", 0o755))
        try store.backup(to: try prepare("copy", 0o755))
        try store.close()
        #expect(try rights("store") == 0o750 && rights("copy") == 0o750)
    }

    @Test("the directory that an unclean stop leaves in place of the marker is nobody else's")
    func afterUncleanStop() throws {
        let path = try prepare("data", 0o755)
        try prepare("data/.kafka_cleanshutdown", 0o755)
        StoreDirectory.makePrivate(path, PosixFileSystem())
        #expect(try rights("data") == 0o750)
    }

    @Test(
        "a shared directory keeps its rights, and only its logs lose theirs",
        arguments: [true, false])
    func shared(isSticky: Bool) throws {
        let mode = isSticky ? 0o1777 : 0o755
        let path = try prepare("shared", mode)
        if !isSticky { try prepare("shared/notes", 0o755) }
        let store = try LogStore.open(path)
        _ = try store.createTopic("t")
        try store.close()
        try prepare("shared/t-0", 0o755)
        try LogStore.open(path).close()
        #expect(try rights("shared") == mode && rights("shared/t-0") == 0o750)
        if !isSticky { #expect(try rights("shared/notes") == 0o755) }
    }
}

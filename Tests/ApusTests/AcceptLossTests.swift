internal import ApusPrimitives
internal import LogCore
internal import Testing

@testable internal import apus

@Suite("apus log accept-loss") struct AcceptLossTests {
    @Test("it prints what it gives up, and refuses an open store and any other directory")
    func accepting() throws {
        let place = try Place()
        func accept(_ name: String) -> Outcome { apus("log", "accept-loss", name, in: place.path) }
        let store = try LogStore.open(place.path + "/shop")
        try store.createTopic("mails").append([NewRecord("a"), NewRecord("b")])
        #expect(accept("shop").code == .failed)
        #expect(accept("other").errors.contains("there is no store in"))
        try store.close()
        try PosixFileSystem().remove(store.path + "/mails-0/00000000000000000000.log")
        #expect(accept("shop").output.hasPrefix("given up: mails-0 lacks offsets 0 to 1"))
        #expect(accept("shop").output == "no record was given up\n")
        #expect(try LogStore.open(store.path).topic("mails").append("c").offsets == 2..<3)
    }

    @Test(
        "apus log verify names what a store or a backup has lost", arguments: ["shop", "backup"],
        ["mails-0/00000000000000000000.log", "mails-1"])
    func verifying(name: String, lost: String) throws {
        let place = try Place()
        let store = try LogStore.open(place.path + "/shop")
        var settings = TopicSettings()
        settings.segmentBytes = 1200
        let mails = try store.createTopic("mails", partitions: 2, settings: settings)
        for partition in mails.partitions {
            for _ in 0..<7 { try partition.append(RecordBytes(String(repeating: "x", count: 300))) }
        }
        try store.backup(to: place.path + "/backup")
        try store.close()
        let path = place.path + "/" + name
        #expect(apus("log", "verify", path, in: place.path).code != .damaged)
        try PosixFileSystem().rename(path + "/" + lost, to: place.path + "/aside")
        let outcome = apus("log", "verify", path, in: place.path)
        #expect(outcome.code == .damaged)
        #expect(outcome.output.contains(lost.prefix(7)))
    }
}

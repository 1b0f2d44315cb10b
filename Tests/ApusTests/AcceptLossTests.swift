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
}

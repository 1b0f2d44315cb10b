internal import ApusBrokerHarness
internal import Testing

@testable internal import apus

@Suite("apus and share groups") struct ShareGroupTests {
    @Test("a queue is read, listed with its lag, reset, left out of a backup, and deleted")
    func queue() async throws {
        let desk = try Desk()
        await desk("produce jobs", input: "a\nb\nc\n")
        await desk("group reset-offsets w --share --topic jobs --to-earliest --execute")
        #expect(await desk("consume jobs --share-group w --exactly 2") == ["a", "b"])

        #expect(await desk("group list").last == "w Empty share share 1 0 1")
        #expect(await desk("group describe w").last == "jobs 0 2 3 1 - - -")
        let json = await desk("group describe --all --json").joined()
        #expect(json.contains(#""type":"share""#) && json.contains(#""lag":1,"#))
        #expect(await desk("consume jobs --share-group w --max 1") == ["c"])

        await desk("group reset-offsets w --all-topics --shift-by -2 --execute")
        #expect(await desk("consume jobs --share-group w --max 2") == ["b", "c"])

        let backup = await desk.run("backup \(desk.place.path)/backup")
        #expect(backup.code == .success, "\(backup.errors)")
        #expect(backup.errors.contains(#"does not keep how far share groups have come ("w")"#))
        #expect(await desk("group delete w --execute").last == "w Empty 0 1 deleted")
    }

    @Test("a consumer group's name cannot be used for a share group")
    func otherType() async throws {
        let desk = try Desk()
        await desk("produce jobs", input: "a\n")
        await desk("consume jobs --group g")
        let reset = await desk.run("group reset-offsets g --share --topic jobs --to-earliest")
        #expect(reset.code == .failed && reset.errors.contains("is a consumer group"))
        let read = await desk.run("consume jobs --share-group g")
        #expect(read.code == .failed && read.errors.contains("GROUP_ID_NOT_FOUND"))
    }

    @Test(
        "options that a share group cannot follow are refused",
        arguments: [
            ("--from earliest", "share.auto.offset.reset"),
            ("--committed", "share.isolation.level"),
            ("--group g", "--group"), ("--partition 0", "--partition"), ("--grep a", "--grep"),
        ])
    func refusals(option: String, expected: String) async {
        let words = "consume jobs --share-group w \(option)".split(separator: " ").map(String.init)
        let outcome = await apus(words, at: TestBroker.nobody)
        #expect(outcome.code == .usage && outcome.errors.contains(expected))
    }
}

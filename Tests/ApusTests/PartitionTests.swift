internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusSecurity
internal import Testing

@testable internal import apus

@Suite("apus partition, against a broker") struct PartitionTests {
    @Test("plans are shown, and nothing is done that need not be")
    func plans() async throws {
        let broker = try TestBroker()
        _ = await apus("topic", "create", "t", "--partitions", "2", at: broker.address)
        let same = await apus("partition", "reassign", "t", "--to", "1", at: broker.address)
        #expect(same.code == .success && same.output == "nothing to do\n" && same.errors.isEmpty)
        let drained = await apus("partition", "reassign", "--drain", "1", at: broker.address)
        #expect(drained.code == .failed)
        #expect(drained.errors.contains("there are only 0 brokers for them"))
        let more = await apus("topic", "alter", "t", "--replicas", "2", at: broker.address)
        #expect(more.code == .failed && more.errors.contains("only 1 broker for them"))
        let elected = await apus("partition", "elect", "--execute", at: broker.address)
        #expect(elected.code == .success && elected.output == "nothing to do\n")
        let left = await apus("partition", "reassignments", at: broker.address)
        #expect(left.output == "TOPIC  PARTITION  REPLICAS  ADDING  REMOVING  COPIED  TOTAL\n")
        #expect(
            await apus("partition", "reassign", "--cancel", at: broker.address).code == .success)
    }

    @Test("a file made for Kafka's tool is read, and refused where it cannot be done")
    func file() async throws {
        let broker = try TestBroker()
        _ = await apus("topic", "create", "t", at: broker.address)
        let place = try Place()
        let text = """
            {"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[7],"log_dirs":["any"]}]}
            """
        let options = ["partition", "reassign", "--file", place.path + "/plan.json"]
        for (replicas, answer) in [
            ("7", "broker 7 is not registered"), ("1,1", "list a broker twice"),
        ] {
            try place.write(
                Bytes(text.replacing("[7]", with: "[\(replicas)]")), to: "plan.json")
            let refused = await apus(options, at: broker.address)
            #expect(refused.code == .failed && refused.errors.contains(answer), "\(refused)")
        }
        try place.write(Bytes(text.replacing("[7]", with: "[1]")), to: "plan.json")
        let shown = await apus(options, at: broker.address)
        #expect(shown.code == .success && shown.output == "nothing to do\n")
        try place.write(Bytes("{}"), to: "plan.json")
        #expect(await apus(options, at: broker.address).code == .failed)
    }

    @Test("command lines that make no sense are refused")
    func usage() async {
        for line in [
            ["reassign"], ["reassign", "--drain", "x"], ["reassign", "--to", "1,"],
            ["reassign", "--cancel", "--to", "1"], ["reassign", "t", "--file", "f"],
            ["elect", ":"], ["reassignments", "--execute"],
        ] {
            #expect(await Apus.run(["partition"] + line, Shell.inMemory("/")) == .usage, "\(line)")
        }
        for line in [
            ["--replicas", "2", "--partitions", "3"], ["--execute", "--partitions", "3"],
        ] {
            let code = await Apus.run(["topic", "alter", "t"] + line, Shell.inMemory("/"))
            #expect(code == .usage)
        }
    }
}

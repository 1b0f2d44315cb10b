internal import ApusBrokerHarness
internal import Testing

@testable internal import apus

@Suite("apus config, against a broker") struct ConfigTests {
    @Test("topics, brokers and groups have settings of their own, which come and go")
    func owners() async throws {
        let broker = try TestBroker()
        _ = await apus("topic", "create", "t", at: broker.address)
        for (owner, name, given, stored) in [
            (["--topic", "t"], "retention.ms", "7d", "604800000"),
            (["--broker", "1"], "log.cleaner.threads", "2", "2"),
            (["--all-brokers"], "log.cleaner.threads", "3", "3"),
            (["--group", "g"], "consumer.session.timeout.ms", "50s", "50000"),
        ] {
            let set = await apus(["config", "set", "\(name)=\(given)"] + owner, at: broker.address)
            #expect(set.code == .success && set.output.hasSuffix(": \(name)=\(stored)\n"), "\(set)")
            let own = await apus(["config", "get"] + owner, at: broker.address)
            let cells = own.lines.map { $0.split(separator: " ").map(String.init) }
            #expect(cells == [["NAME", "VALUE", "FROM"], [name, stored, "itself"]], "\(own)")
            let gone = await apus(["config", "unset", name] + owner, at: broker.address)
            #expect(gone.code == .success)
            let rest = await apus(["config", "get"] + owner, at: broker.address)
            #expect(rest.lines.count == 1, "\(rest)")
        }
    }

    @Test("what makes no sense is refused, with what was meant")
    func refusals() async throws {
        let broker = try TestBroker()
        _ = await apus("topic", "create", "t", at: broker.address)
        for (line, code, answer) in [
            ("get", .usage, "use one of --topic"),
            ("get --topic t --broker 1", .usage, "use one of --topic"),
            ("set --topic t retention.ms", .usage, "NAME=VALUE"),
            ("get --topic t retention", .failed, "did you mean retention.ms?"),
            ("set --topic t retention=1", .failed, "did you mean retention.ms?"),
            ("set --topic t retention.ms=soon", .failed, "is not a whole number"),
            ("set --topic no retention.ms=1", .failed, "topic \"no\" does not exist"),
        ] as [(String, ExitCode, String)] {
            let words = ["config"] + line.split(separator: " ").map(String.init)
            let outcome = await apus(words, at: broker.address)
            #expect(outcome.code == code && outcome.errors.contains(answer), "\(outcome)")
        }
    }
}

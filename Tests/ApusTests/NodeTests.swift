internal import ApusBrokerHarness
internal import ApusPrimitives
internal import Testing

@testable internal import apus

@Suite("apus broker and apus quorum, against a broker") struct NodeTests {
    @Test("brokers are listed with the partitions that they lead and hold")
    func brokers() async throws {
        let broker = try TestBroker(["broker.rack=r1"])
        _ = await apus("topic", "create", "t", "--partitions", "3", at: broker.address)
        let listed = await apus("broker", "list", at: broker.address)
        #expect(listed.code == .success && listed.errors.isEmpty)
        let space = String(repeating: " ", count: broker.address.count - "ADDRESS".count)
        #expect(
            listed.output == """
                BROKER  ADDRESS\(space)  RACK  LEADS  PARTITIONS  STATE
                     1  \(broker.address)  r1        3           3  active

                """)
        let object = try #require(
            try await apus("broker", "list", "--json", at: broker.address).objects().first)
        #expect(object["broker"] as? Int == 1 && object["address"] as? String == broker.address)
        #expect(object["leads"] as? Int == 3 && object["partitions"] as? Int == 3)
        #expect(object["state"] as? String == "active" && object["rack"] as? String == "r1")
    }

    @Test("a user who cannot see every topic cannot decommission a broker")
    func hiddenTopic() async throws {
        let broker = try TestBroker([
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "allow.everyone.if.no.acl.found=true",
        ])
        _ = await apus("topic", "create", "secret", at: broker.address)
        let denied = await apus(
            "acl", "add", "--deny", "User:*", "--topic", "secret", "--operation", "All",
            at: broker.address)
        try #require(denied.code == .success, "\(denied.errors)")
        let refused = await apus("broker", "decommission", "1", at: broker.address)
        #expect(refused.code == .failed && refused.output.isEmpty)
        #expect(refused.errors.contains("may not describe topic \"secret\""))
    }

    @Test("a user who may not describe log directories is told that the brokers are not checked")
    func uncheckedBrokers() async throws {
        let broker = try TestBroker([
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        ])
        let shown = await apus("cluster", at: broker.address)
        #expect(shown.code == .success && shown.lines.last == "healthy, as far as could be checked")
        #expect(shown.errors.contains("broker 1 is not checked"))
    }

    @Test("the quorum's leader, epoch and voters are shown")
    func quorum() async throws {
        let broker = try TestBroker()
        let shown = await apus("quorum", "status", at: broker.address)
        #expect(shown.code == .success && shown.errors.isEmpty)
        #expect(shown.lines[0].hasPrefix("leader 1  epoch 1  high watermark "))
        #expect(
            shown.lines[1].split(separator: " ")
                == [
                    "NODE", "ROLE", "ADDRESS", "END", "LAG", "LAST", "FETCH", "CAUGHT", "UP",
                    "DIRECTORY",
                ])
        let cells = shown.lines[2].split(separator: " ")
        #expect(cells[0...1] == ["1", "leader"] && cells[4...] == ["0", "-", "-", "-"])
        #expect(shown.lines.count == 3)

        let object = try #require(
            try await apus("quorum", "status", "--json", at: broker.address).objects().first)
        #expect(object["leader"] as? Int == 1 && object["epoch"] as? Int == 1)
        let voters = try #require(object["voters"] as? [[String: Any]])
        #expect(voters.map { $0["lag"] as? Int } == [0])
        #expect((object["observers"] as? [Any])?.isEmpty == true)
    }

    @Test("features are listed, asked about, and brought to other levels")
    func features() async throws {
        let broker = try TestBroker()
        func level() async throws -> Int? {
            try await apus("feature", "list", "--json", at: broker.address).objects()
                .first { $0["feature"] as? String == "metadata.version" }?["level"] as? Int
        }
        let listed = await apus("feature", "list", at: broker.address)
        let cells = listed.lines.map { $0.split(separator: " ").map(String.init) }
        #expect(cells.contains(["metadata.version", "25", "4.0-IV3", "7", "to", "33"]))

        let words = ["feature", "upgrade", "metadata.version=4.2"]
        let tried = await apus(words + ["--dry-run"], at: broker.address)
        #expect(tried.output == "feature metadata.version could be at level 29 (4.2-IV1)\n")
        #expect(try await level() == 25)
        #expect(await apus(words, at: broker.address).code == .success)
        #expect(try await level() == 29)

        let wrongWay = await apus("feature", "upgrade", "metadata.version=25", at: broker.address)
        #expect(wrongWay.code == .failed && wrongWay.errors.contains("INVALID_UPDATE_VERSION"))
        let back = await apus("feature", "downgrade", "metadata.version=25", at: broker.address)
        #expect(back.code == .success)
        #expect(try await level() == 25)
    }

    @Test("what cannot be done is said with a reason, before anything changes")
    func refusals() async throws {
        let broker = try TestBroker()
        for (line, answer) in [
            ("quorum remove 1", "node 1 is the only voter"),
            ("quorum remove 7", "its voters are 1"),
            ("feature upgrade metadata.verion=29", "did you mean metadata.version?"),
            ("partition reassign --drain 9", "broker 9 is not registered"),
        ] {
            let outcome = await apus(
                line.split(separator: " ").map(String.init), at: broker.address)
            #expect(outcome.code == .failed && outcome.errors.contains(answer), "\(outcome)")
        }
        let states = await apus("transaction", "list", "--state", "ongoing", at: broker.address)
        #expect(states.code == .success)
        let wrong = await apus("transaction", "list", "--state", "open", at: broker.address)
        #expect(wrong.code == .usage && wrong.errors.contains("Ongoing"))
    }

    @Test("who cannot be reached, and what makes no sense, ends as with other commands")
    func failures() async throws {
        let address = TestBroker.nobody
        #expect(await apus("broker", "list", at: address).code == .unreachable)
        #expect(await apus("quorum", "status", at: address).code == .unreachable)
        for line in [
            ["broker"], ["broker", "list", "x"], ["quorum", "x"], ["quorum", "status", "x"],
            ["feature"], ["feature", "upgrade"], ["feature", "upgrade", "metadata.version=x"],
        ] {
            #expect(await Apus.run(line, Shell.inMemory("/")) == .usage, "\(line)")
        }
    }

    @Test(
        "a length of time is told in its largest unit",
        arguments: [
            (0, "0ms"), (999, "999ms"), (1000, "1s"), (59_999, "59s"), (60_000, "1m"),
            (7_200_000, "2h"), (86_400_000 * 30, "30d"),
        ] as [(Int64, String)])
    func timeSpans(milliseconds: Int64, text: String) {
        #expect(TimeSpan.text(milliseconds: milliseconds) == text)
    }
}

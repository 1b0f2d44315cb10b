internal import ApusBrokerHarness
internal import ApusClient
internal import ApusPrimitives
internal import ApusTestSupport
internal import Synchronization
internal import Testing

@testable internal import apus

@Suite("A command that reads gets all committed records, and no others") struct WholeReadTests {
    private let desk: Desk

    init() throws { desk = try Desk(["transaction.state.log.num.partitions=1"]) }

    @Test("aborted records are printed only if an option or a setting asks for them")
    func aborted() async throws {
        await desk("produce a", input: "1\n")
        try await desk.withCluster { cluster in
            var producer = try await ScriptedProducer("p", bumpsEpoch: true, cluster)
            try await producer.send("aborted", to: "a")
            try await producer.end(commits: false)
            try await producer.send("2", to: "a")
            try await producer.end()
        }
        let file = try desk.file(.plain, ["isolation.level=read_uncommitted"])
        for flags in ["", "--group g", "--by-time", "--exactly 2", "-F \(file) --committed"] {
            #expect(await desk("consume a \(flags)") == ["1", "2"], "\(flags)")
        }
        for flags in ["--uncommitted", "--uncommitted --group h", "-F \(file)"] {
            #expect(await desk("consume a \(flags)") == ["1", "aborted", "2"], "\(flags)")
        }
        let measured = try await desk.run("perf consume a --json").objects()
        #expect(measured.first?["records"] as? Int == 2)
        let wrong = try desk.file(.plain, ["isolation.level=committed"])
        #expect(await desk.run("consume a -F \(wrong)").code == .usage)
    }

    @Test("the console's export does not turn aborted or pending records into committed ones")
    func exported() async {
        let lines = """
            {"value":"aborted","transaction":"aborted"}
            {"value":"1"}
            {"value":"open","transaction":"pending"}
            """
        let outcome = await desk.run("produce a --from-json", input: lines)
        #expect(outcome.code == .failed && outcome.errors.contains("line 3 is marked as pending"))
        #expect(await desk("consume a") == ["1"])
    }

    /// Runs `body` while partition 0 of `a` has "1", an open transaction, and "2".
    private func besideOpenTransaction(_ body: (inout ScriptedProducer) async throws -> Void)
        async throws
    {
        await desk("topic create a --partitions 2")
        await desk("produce a -p 0", input: "1\n")
        try await desk.withCluster { cluster in
            var producer = try await ScriptedProducer("p", bumpsEpoch: true, cluster)
            try await producer.send("open", to: "a")
            await desk("produce a -p 0", input: "2\n")
            try await body(&producer)
        }
    }

    @Test(
        "a transaction that stays open fails the read",
        arguments: [
            "consume a", "consume a --by-time", "consume a --group g", "copy a b", "perf consume a",
        ])
    func openTransaction(line: String) async throws {
        try await besideOpenTransaction { _ in
            // On a busy machine, a request may use up the short timeout first.
            try await eventually {
                let outcome = await desk.run("\(line) --timeout 1s")
                try #require(outcome.code != .success, "\(outcome.output)")
                return outcome.errors.contains("an open transaction in a-0 at offset 1 hides")
            }
            if line.hasPrefix("copy") { #expect(await desk("consume b").isEmpty) }
        }
    }

    @Test("a read that follows from the end starts before an open transaction")
    func followingFromEnd() async throws {
        try await besideOpenTransaction { _ in
            try await desk.withCluster { cluster in
                let partition = TopicPartition(topic: "a", partition: PartitionIndex(0))
                let place = RecordPlace.query(.latest).beforeOpenTransactions
                let starts = try await place.offsets(of: [partition], Admin(cluster))
                #expect(starts == [partition: Offset(1)])
            }
        }
    }

    @Test("a read that needs nothing after an open transaction does not wait for it")
    func beforeOpenTransaction() async throws {
        try await besideOpenTransaction { _ in
            #expect(await desk("consume a --max 1") == ["1"])
            #expect(await desk("consume a -p 1").isEmpty)
            #expect(await desk("consume a --uncommitted") == ["1", "open", "2"])
            let query = "SELECT COUNT(*) AS n FROM a WHERE ROWOFFSET < 1"
            #expect(await desk("sql --csv", input: query) == ["n", "1"])
        }
    }

    @Test("a query gets the committed records after an open transaction, and no others")
    func queryBesideOpenTransaction() async throws {
        try await besideOpenTransaction { producer in
            try await desk.withCluster { cluster in
                var other = try await ScriptedProducer("q", bumpsEpoch: true, cluster)
                for (value, commits) in [("3", true), ("aborted", false), ("4", true)] {
                    try await other.send(value, to: "a")
                    try await producer.send("open", to: "a")
                    try await other.end(commits: commits)
                }
                try await other.send("open too", to: "a")
            }
            for (rest, values) in [
                ("", "1 2 3 4"), ("LIMIT 1", "1"), ("LIMIT 3", "1 2 3"),
                ("WHERE ROWOFFSET > 2", "3 4"), ("WHERE ROWOFFSET <= 3", "1 2 3"),
            ] {
                let lines = await desk("sql --csv", input: "SELECT ROWVALUE FROM a \(rest)")
                #expect(lines.dropFirst().joined(separator: " ") == values, "\(rest)")
            }
        }
    }

    @Test("a read goes on when the transaction ends", arguments: [true, false])
    func endingTransaction(commits: Bool) async throws {
        let address = desk.broker.address
        let expected = commits ? ["1", "open", "2"] : ["1", "2"]
        try await besideOpenTransaction { producer in
            let copy = Task { await apus("copy", "a", "b", at: address) }
            let member = Task { await apus("consume", "a", "--group", "g", at: address) }
            try await eventually { try await desk.offsets(of: "g")["a-0"]?.offset == Offset(1) }
            try await eventually { await desk("topic list --names").contains("b") }
            try await producer.end(commits: commits)
            let (copied, printed) = (await copy.value, await member.value)
            #expect(copied.code == .success && printed.code == .success)
            #expect(printed.lines == expected)
            #expect(await desk("consume b") == expected)
        }
    }

    @Test("a read that has waited for a transaction gets the rest of it")
    func growingTransaction() async throws {
        let address = desk.broker.address
        try await besideOpenTransaction { producer in
            let member = Task { await apus("consume", "a", "--group", "g", at: address) }
            try await eventually { try await desk.offsets(of: "g")["a-0"]?.offset == Offset(1) }
            try await producer.send("rest", to: "a")
            try await producer.end()
            let printed = await member.value
            #expect(printed.code == .success && printed.lines == ["1", "open", "2", "rest"])
        }
    }

    @Test("a second transaction that stays open does not cut off the rest of the first")
    func secondTransaction() async throws {
        let address = desk.broker.address
        try await besideOpenTransaction { producer in
            let hasPrinted = Mutex(false)
            let reader = Task {
                let shell = Shell.inMemory("/", input: [Bytes]())
                shell.output.inspect = { _ in
                    hasPrinted.withLock { $0 = true }
                    return nil
                }
                let words = ["consume", "a", "-b", address, "--timeout", "10m"]
                return Outcome(await Apus.run(words, shell), shell)
            }
            try await eventually { hasPrinted.withLock { $0 } }
            try await desk.withCluster { cluster in
                var other = try await ScriptedProducer("q", bumpsEpoch: true, cluster)
                try await other.send("second", to: "a")
            }
            try await producer.send("rest", to: "a")
            try await producer.end()
            let printed = await reader.value
            #expect(printed.code == .success && printed.lines == ["1", "open", "2", "rest"])
        }
    }

    @Test("a member that follows a topic reads the partitions that it gains")
    func groupFollowsPartitions() async throws {
        let address = desk.broker.address
        await desk("produce a", input: "1\n")
        let member = Task {
            await apus("consume", "a", "-G", "g", "--follow", "-c", "2", at: address)
        }
        try await eventually { try await desk.offsets(of: "g")["a-0"] != nil }
        await desk("topic alter a --partitions 2")
        await desk("produce a -p 1", input: "2\n")
        #expect(await member.value.lines == ["1", "2"])
    }

    @Test("a copy that follows a topic gains its partitions, and ends when the topic is replaced")
    func copyFollowsPartitions() async throws {
        let address = desk.broker.address
        await desk("produce a", input: "1\n")
        let reader = Task { await apus("consume", "a", "--exactly", "2", at: address) }
        let copy = Task { await apus("copy", "a", "b", "--follow", at: address) }
        try await eventually { await desk.run("consume b").lines == ["1"] }
        await desk("topic alter a --partitions 3")
        await desk("produce a -p 2", input: "2\n")
        #expect(await reader.value.lines.sorted() == ["1", "2"])
        try await eventually { await desk.run("consume b -p 2").lines == ["2"] }

        await desk("topic delete a --execute")
        await desk("topic create a --partitions 3")
        #expect(await copy.value.code == .failed)
    }

    @Test(
        "a member that finds its next records deleted prints the rest, and fails once",
        arguments: [2, 3])
    func overtakenGroup(start: Int) async throws {
        await desk("produce a", input: "1\n2\n3\n")
        await desk("consume a --group g --max 1")
        await desk("topic delete-records a --before \(start) --execute")
        let outcome = await desk.run("consume a --group g")
        let rest: [String] = start == 2 ? ["3"] : []
        #expect(outcome.code == .failed && outcome.lines == rest)
        #expect(outcome.errors.contains("offset 1 of partition a-0 no longer exists"))
        #expect(await desk("consume a --group g").isEmpty)
    }
}

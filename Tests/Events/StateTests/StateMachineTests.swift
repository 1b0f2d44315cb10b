import ApusPrimitives
import Testing

@testable import ApusEventsState

/// A machine, and the log that it is given.
struct Replay {
    var machine = StateMachine(Counter(), topic: "s-commands")
    var effects: [StateMachine<Counter>.Effect] = []
    var time: Int64 = 1000

    var total: Int { machine.state.total }

    func batch(_ writer: UInt64, _ sequence: Int64, _ entries: Entry..., adding amount: Int = 1)
        throws
        -> CommandBatch
    {
        var bytes = ByteWriter()
        for entry in entries {
            bytes.write(raw: try entry.encoded(command: try CBOR.encode(amount)))
        }
        return CommandBatch(
            kind: .plain, history: machine.ledger.history, writer: writer, sequence: sequence,
            seen: machine.ledger.position, idLimit: 4, entries: bytes.finish())
    }

    /// Returns the outcomes; nil if the batch has not counted.
    @discardableResult
    mutating func append(_ batch: CommandBatch) throws -> [Outcome<Int>]? {
        try append(batch.encoded, own: batch.writer)
        guard case .applied(_, _, let outcomes)? = effects.last else { return nil }
        return outcomes
    }

    mutating func append(_ value: Bytes, own: UInt64 = 0) throws {
        effects = []
        let record = CommandRecord(offset: machine.ledger.position, time: time, value: value)
        try machine.apply(record, own: own, into: &effects)
    }

    /// One entry of a new writer, as text.
    mutating func call(_ entry: Entry) throws -> String {
        switch try append(try batch(UInt64(machine.ledger.position) + 1, 1, entry))?.first {
        case .applied(let total): "applied \(total)"
        case .remembered(let result): "remembered \(try CBOR.decode(Int.self, from: Bytes(result)))"
        case .claimed(let number): number.map { "number \($0)" } ?? "taken"
        case .failed(let error): "\((error as? EventLogError)?.kind ?? .failed)"
        default: "done"
        }
    }
}

func name(_ text: String) throws -> Name { try Name(checking: text, of: "a test") }

@Suite("The bookkeeping of a replicated state")
struct StateMachineTests {
    private func command(_ id: String, at time: Int64) throws -> Entry {
        .command(id: Entry.Identity(name: try name(id), time: time), fence: nil)
    }

    @Test("a batch that comes again, or after a later one of its writer, is not applied")
    func repeats() throws {
        var replay = Replay()
        let first = try replay.batch(1, 1, .plainCommand, .plainCommand)
        #expect(try replay.append(first)?.count == 2)
        #expect(try replay.append(first) == nil)
        let overtaken = try replay.batch(1, 2, .plainCommand, adding: 100)
        try replay.append(try replay.batch(1, 3, .plainCommand))
        #expect(try replay.append(overtaken) == nil)
        #expect(replay.total == 3)
    }

    @Test("a forgotten writer's old batch is not applied again, and its new one is applied")
    func forgottenWriter() throws {
        var replay = Replay()
        let old = try replay.batch(1, 1, .plainCommand)
        try replay.append(old)
        for writer in 2...UInt64(Writers.limit) + 1 {
            try replay.append(try replay.batch(writer, 1))
        }
        #expect(try replay.append(old) == nil)
        #expect(try replay.append(try replay.batch(1, 2, .plainCommand)) != nil)
        #expect(replay.total == 2)
    }

    @Test("a snapshot of a log that went back does not continue what an instance has applied")
    func forks() throws {
        var mine = Replay()
        try mine.append(try mine.batch(1, 1, .plainCommand))
        var theirs = mine
        try mine.append(try mine.batch(1, 2, .plainCommand))
        var later = mine
        for sequence in Int64(1)...3 {
            try theirs.append(try theirs.batch(2, sequence))
            try later.append(try later.batch(2, sequence))
        }
        #expect(later.machine.ledger.continues(mine.machine.ledger))
        #expect(!theirs.machine.ledger.continues(mine.machine.ledger))
    }

    @Test("an id gives the first result, and one that may be forgotten is refused")
    func ids() throws {
        var replay = Replay()
        for number in 1...6 { _ = try replay.call(try command("c\(number)", at: Int64(number))) }
        #expect(try replay.call(try command("c3", at: 3)) == "remembered 3")
        #expect(try replay.call(try command("c2", at: 2)) == "outcomeUnknown")
        #expect(try replay.call(try command("far", at: .max)) == "invalidArgument")
        #expect(try replay.call(try command("\u{e9}", at: 7)) == "applied 7")
        #expect(try replay.call(try command("e\u{301}", at: 8)) == "applied 8")
    }

    @Test(
        "a lease moves only from the revision that its rival has watched, and fences its former holder"
    )
    func leases() throws {
        var replay = Replay()
        func claim(_ token: UInt64, replacing: Int64? = nil) throws -> String {
            try replay.call(
                .claim(lease: try name("l"), token: token, milliseconds: 1, replacing: replacing))
        }
        func write(under number: Int64) throws -> String {
            try replay.call(
                .command(id: nil, fence: Entry.Fence(lease: try name("l"), number: number)))
        }
        #expect(try claim(1) == "number 1000")
        #expect(try claim(1) == "number 1000")
        #expect(try claim(2, replacing: 0) == "taken")
        #expect(try write(under: 1000) == "applied 1")
        replay.time = 5
        #expect(try claim(2, replacing: 1) == "number 1001")
        #expect(try write(under: 1000) == "fenced")
        _ = try replay.call(.release(lease: try name("l"), token: 1))
        #expect(try claim(3) == "taken")
    }

    @Test("a snapshot counts only if it is after the latest in both topics")
    func announcements() {
        var schedule = SnapshotSchedule()
        func announce(_ position: Int64, at offset: Int64, in topic: String = "a") -> Bool {
            schedule.announce(
                StoredSnapshot(
                    position: position, topicID: topic, firstOffset: offset, writer: 1, size: 1,
                    digest: Digest(of: .empty)))
        }
        #expect(
            [announce(10, at: 5), announce(9, at: 6), announce(11, at: 4), announce(12, at: 7)] == [
                true, false, false, true,
            ])
        #expect(schedule.previous?.position == 10)
        #expect(announce(13, at: 0, in: "b") && schedule.previous == nil)
    }

    @Test("a batch with a command that cannot be decoded changes nothing")
    func undecodable() throws {
        var replay = Replay()
        var batch = try replay.batch(1, 1, .plainCommand)
        batch.entries = Bytes(
            batch.entries.array
                + (try Entry.plainCommand.encoded(command: try CBOR.encode("text"))).array)
        let error = #expect(throws: EventLogError.self) { try replay.append(batch) }
        #expect(
            error?.kind == .decodingFailed
                && error?.message.contains("offset 0 of s-commands") == true)
        #expect(replay.total == 0 && replay.machine.ledger.position == 0)
    }

    @Test("a batch of an instance that has seen a longer log, or another one, is ignored")
    func strays() throws {
        var replay = Replay()
        try replay.append(try replay.batch(1, 1))
        var ahead = try replay.batch(2, 1, .plainCommand)
        ahead.seen = 50
        var foreign = try replay.batch(3, 1, .plainCommand)
        foreign.history = 77
        #expect(
            try replay.append(ahead) == nil && replay.append(foreign) == nil && replay.total == 0)
        var empty = Replay()
        #expect(throws: EventLogError.self) { try empty.append(foreign) }
    }
}

@Suite("The calls of an instance")
struct CallQueueTests {
    private typealias Calls = CallQueue<Int, String>
    private let start = MonotonicTime(nanoseconds: 0)

    private func add(_ name: String, id: Int, to calls: inout Calls) throws {
        let entry =
            try name == "read" ? nil : Entry.plainCommand.encoded(command: try CBOR.encode(1))
        let call = Calls.Call(
            entry: entry, isRepeatable: name != "write", deadline: start.adding(milliseconds: 5000),
            waiter: name)
        #expect(calls.add(call, id: id).isEmpty)
    }

    private func texts(_ endings: Calls.Endings) -> [String] {
        endings.map {
            guard case .failed(let error) = $0.outcome else { return "\($0.waiter) done" }
            return "\($0.waiter) \((error as? EventLogError)?.kind.description ?? "cancelled")"
        }
    }

    @Test(
        "a read does not share a batch that left before it began, and an acknowledgement ends nothing"
    )
    func barrier() throws {
        var calls = Calls(name: "s", writer: 1, idLimit: 1)
        try add("write", id: 1, to: &calls)
        let first = try #require(calls.takeBatch(now: start) as CommandBatch?)
        try add("read", id: 2, to: &calls)
        try add("read", id: 3, to: &calls)
        #expect(texts(calls.appended(first, error: nil, now: start)) == [])
        #expect(calls.takeBatch(now: start)?.sequence == nil)
        #expect(calls.takeBatch(now: start.adding(milliseconds: 2000))?.sequence == 1)
        #expect(texts(calls.applied(sequence: 1, [.applied(1)])) == ["write done"])
        #expect(calls.takeBatch(now: start)?.sequence == 2)
        #expect(texts(calls.applied(sequence: 2, [])) == ["read done", "read done"])
    }

    @Test(
        "a batch pauses a few times for many callers that have just been served, and never for a few",
        arguments: [3, 20])
    func gathering(callers: Int) throws {
        var calls = Calls(name: "s", writer: 1, idLimit: 1)
        for id in 0..<callers { try add("read", id: id, to: &calls) }
        _ = calls.takeBatch(now: start)
        #expect(calls.applied(sequence: 1, []).count == callers)
        try add("read", id: 100, to: &calls)
        #expect((0..<10).count { _ in calls.takePause() } == (callers == 3 ? 0 : 3))
    }

    @Test("only a command that has left has an unknown outcome")
    func outcomes() throws {
        var calls = Calls(name: "s", writer: 1, idLimit: 1)
        try add("write", id: 1, to: &calls)
        try add("write", id: 2, to: &calls)
        try add("read", id: 3, to: &calls)
        _ = calls.takeBatch(now: start)
        try add("write", id: 4, to: &calls)
        try add("write", id: 5, to: &calls)
        #expect(
            texts(calls.cancel(1) + calls.cancel(4)) == ["write outcomeUnknown", "write cancelled"])
        #expect(
            texts(calls.expire(now: start.adding(milliseconds: 5000))) == [
                "write outcomeUnknown", "read unavailable", "write unavailable",
            ])
    }

    @Test(
        "a refusal is certain only if no earlier attempt may have been written",
        arguments: [false, true])
    func refusal(wasUncertain: Bool) throws {
        var calls = Calls(name: "s", writer: 1, idLimit: 1)
        try add("write", id: 1, to: &calls)
        let batch = try #require(calls.takeBatch(now: start) as CommandBatch?)
        let outage = EventLogError(.unavailable, "", isOutcomeUnknown: wasUncertain)
        #expect(texts(calls.appended(batch, error: outage, now: start)) == [])
        let again = try #require(
            calls.takeBatch(now: start.adding(milliseconds: 100)) as CommandBatch?)
        #expect(
            texts(calls.appended(again, error: EventLogError(.denied, ""), now: start)) == [
                wasUncertain ? "write outcomeUnknown" : "write denied"
            ])
    }

    @Test(
        "a command that gives up between two attempts, and is said not to be applied, is not sent again"
    )
    func withdrawal() throws {
        var calls = Calls(name: "s", writer: 1, idLimit: 1)
        try add("write", id: 1, to: &calls)
        try add("read", id: 2, to: &calls)
        let batch = try #require(calls.takeBatch(now: start) as CommandBatch?)
        _ = calls.appended(batch, error: EventLogError(.unavailable, ""), now: start)
        #expect(texts(calls.cancel(1)) == ["write cancelled"])
        #expect(calls.takeBatch(now: start)?.sequence == nil)
        #expect(calls.takeBatch(now: start.adding(milliseconds: 100))?.entries.count == 0)
    }

    @Test(
        "after a snapshot has taken an instance past its batch, only what is repeatable is sent again"
    )
    func jump() throws {
        var calls = Calls(name: "s", writer: 1, idLimit: 1)
        try add("write", id: 1, to: &calls)
        try add("with id", id: 2, to: &calls)
        var replay = Replay()
        let batch = try #require(calls.takeBatch(now: start) as CommandBatch?)
        #expect(texts(calls.jumped(to: replay.machine.ledger)) == [])
        try replay.append(batch)
        #expect(texts(calls.jumped(to: replay.machine.ledger)) == ["write outcomeUnknown"])
        #expect(calls.takeBatch(now: start)?.sequence == 2)
        #expect(texts(calls.applied(sequence: 2, [.remembered([])])) == ["with id done"])
    }
}

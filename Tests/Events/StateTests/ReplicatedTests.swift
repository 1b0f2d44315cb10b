import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusEventsState

@Suite("A replicated state on a store and on a node")
struct ReplicatedTests {
    @Test(
        "each command of each instance is applied once, and every read has it",
        arguments: Backend.allCases)
    func once(backend: Backend) async throws {
        try await Rig.with(backend) { rig in
            let all = [try await rig.start(Counter()), try await rig.start(Counter())]
            let totals = try await withThrowingTaskGroup(of: Int.self) { group in
                for number in 0..<200 {
                    group.addTask {
                        let total = try await all[number % 2].submit(1)
                        #expect(try await all[1 - number % 2].read(\.total) >= total)
                        return total
                    }
                }
                return try await group.reduce(into: []) { $0.append($1) }
            }
            #expect(totals.sorted() == Array(1...200))
            let id = CommandID()
            for counter in all { #expect(try await counter.submit(5, id: id) == 205) }
            await all[0].close()
            await expect(.closed) { try await all[0].submit(1) }
            await expect(.closed) { _ = try all[0].readStale(\.total) }
            #expect(try all[1].readStale(\.total) == 205)
        }
    }

    @Test(
        "a new instance starts from a snapshot, with the ids, after both topics are trimmed",
        arguments: Backend.allCases)
    func snapshots(backend: Backend) async throws {
        try await Rig.with(backend) { rig in
            let first = try await rig.start(Counter(total: 1000), snapshotBytes: 500)
            let id = CommandID()
            try await first.submit(7, id: id)
            let total = try await rig.addUntilTrimmed(first, past: 30)
            await first.close()
            #expect(try await rig.firstOffset(of: "s-snapshots") > 0)
            let second = try await rig.start(Counter())
            #expect(try await second.submit(7, id: id) == 1007)
            #expect(try await second.read(\.total) == total)
        }
    }

    private struct Pile: ReplicatedState {
        var parts: [[UInt8]] = []

        mutating func apply(_ part: [UInt8]) { parts.append(part) }
    }

    @Test("a state may be larger than a record, and a command may not", arguments: Backend.allCases)
    func large(backend: Backend) async throws {
        try await Rig.with(backend) { rig in
            let pile = try await rig.start(Pile())
            await expect(.tooLarge) { try await pile.submit(Array(repeating: 0, count: 600_000)) }
            var count = 0
            try await eventually {
                count += 1
                try await pile.submit(
                    Array(repeating: UInt8(count % 256), count: 500_000), id: CommandID())
                return try await rig.firstOffset(of: "s-commands") > 6
            }
            await pile.close()
            let firsts = try await rig.start(Pile()).read { $0.parts.map { Int($0[499_999]) } }
            #expect(firsts == (1...count).map { $0 % 256 })
        }
    }

    @Test("a stream of changes has the newest value, and ends with its instance")
    func changes() async throws {
        try await Rig.with(.store) { rig in
            let (watcher, writer) = (try await rig.start(Counter()), try await rig.start(Counter()))
            var totals = watcher.changes { $0.total }.makeAsyncIterator()
            #expect(try await totals.next() == 0)
            for _ in 0..<3 { try await writer.submit(1) }
            try await watcher.read { _ in }
            #expect(try await totals.next() == 3)
            await watcher.close()
            #expect(try await totals.next() == nil)
        }
    }

    @Test(
        "one call at a time has a lease, with rising numbers, and an old one cannot write",
        arguments: Backend.allCases)
    func leases(backend: Backend) async throws {
        try await Rig.with(backend) { rig in
            let all = [try await rig.start(Counter()), try await rig.start(Counter())]
            let held = Watched<[Lease]>([])
            try await withThrowingDiscardingTaskGroup { group in
                for counter in all + all {
                    group.addTask {
                        try await counter.withLease(
                            "work", duration: .seconds(HangDeadline.seconds)
                        ) { lease in
                            held.update { $0.append(lease) }
                            let first = try await counter.submit(1, under: lease)
                            #expect(try await counter.submit(1, under: lease) == first + 1)
                        }
                    }
                }
            }
            let leases = held.value
            #expect(leases.map(\.number) == Set(leases.map(\.number)).sorted() && leases.count == 4)
            await expect(.fenced) { try await all[0].submit(1, under: leases[3]) }
            #expect(try await all[1].read(\.total) == 8)
        }
    }

    @Test("the lease of an instance that has stopped is taken over, and its work is cancelled")
    func takeover() async throws {
        try await Rig.with(.store) { rig in
            let (old, new) = (try await rig.start(Counter()), try await rig.start(Counter()))
            let number = Watched<Int64?>(nil)
            let work = Task {
                try await old.withLease("work", duration: .seconds(2)) { lease in
                    number.update { $0 = lease.number }
                    try await number.wait { _ in Void?.none }
                }
            }
            let first = try await number.wait { $0 }
            await old.close()
            #expect(try await new.withLease("work") { $0.number } > first)
            await #expect(throws: EventLogError.self) { try await work.value }
        }
    }

    @Test("what other instances could not decode is refused before it is written")
    func lopsided() async throws {
        struct Lopsided: Codable {
            init() {}
            init(from decoder: any Decoder) {}
            func encode(to encoder: any Encoder) throws { try ["field": 1].encode(to: encoder) }
        }
        struct Taker: ReplicatedState { mutating func apply(_ command: Lopsided) {} }
        struct Keeper: ReplicatedState {
            var kept = Lopsided()
            mutating func apply(_ command: Int) {}
        }
        try await Rig.with(.store) { rig in
            await expect(.encodingFailed, "\"field\"") { _ = try await rig.start(Keeper()) }
            let taker = try await rig.start(Taker())
            await expect(.encodingFailed, "\"field\"") { try await taker.submit(Lopsided()) }
            try await taker.read { _ in }
        }
    }

    @Test(
        "a record of another program is passed with a warning, and a topic that is another's or deletes records is refused"
    )
    func foreign() async throws {
        try await Rig.with(.store) { rig in
            let counter = try await rig.start(Counter())
            try await counter.awaitSnapshot()
            for name in ["s-commands", "s-snapshots"] {
                try await rig.log.append(
                    "hello", to: EventTopic<String?, String>(name, key: .utf8, value: .utf8))
            }
            #expect(try await counter.submit(1) == 1 && rig.hasWarned("is not an instance's"))
            #expect(try await rig.start(Counter()).read(\.total) == 1)
            let orders = EventTopic<String?, String>("orders-commands", key: .utf8, value: .utf8)
            try await rig.log.ensure(orders, keeping: .forever)
            try await rig.log.append("mine", to: orders)
            await expect(.invalidArgument, "another program") {
                _ = try await rig.log.replicate(Counter(), as: "orders")
            }
            await expect(.invalidArgument, "another program") {
                try await rig.log.recover(Counter(), as: "orders")
            }
            let topic = EventTopic<String, String>("t-commands", key: .utf8, value: .utf8)
            try await rig.log.ensure(topic, keeping: .last(.seconds(60)))
            await expect(.invalidArgument, "retention.ms=-1") {
                _ = try await rig.log.replicate(Counter(), as: "t")
            }
        }
    }
}

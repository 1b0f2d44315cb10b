import ApusEventsNode
import ApusTestSupport
import Foundation
import Synchronization
import Testing

@testable import ApusEventsState

/// `Tests/Fixtures/stored.md` lists the sample's commands.
@Suite("A replicated state that is stored", .timeLimit(.minutes(5))) struct StoredStateTests {
    /// The type that wrote the sample. Its names are stored.
    private struct Stock: ReplicatedState, Equatable {
        enum Command: Codable {
            case add(item: String, count: Int)
            case label(Label)
        }

        struct Label: Codable, Hashable {
            let weight: Double
            let code: Data
            let printed: Date
            let note: String?
        }

        var counts: [String: Int] = [:]
        var labels: Set<Label> = []

        mutating func apply(_ command: Command) -> Int {
            switch command {
            case .add(let item, let count):
                counts[item, default: 0] += count
                return counts[item, default: 0]
            case .label(let label):
                labels.insert(label)
                return labels.count
            }
        }
    }

    private let expected = Stock(
        counts: ["bolt": 200, "nut": -3, "écrou": 1 << 40],
        labels: Set(
            [(0.1, "fragile"), (-2.5, nil)].map {
                Stock.Label(
                    weight: $0, code: Data([0, 255]),
                    printed: Date(timeIntervalSince1970: 1_700_000_000.5), note: $1)
            }))

    @Test("it has the same value, ids and leases", arguments: Backend.allCases)
    func goesOn(backend: Backend) async throws {
        let root = FileManager.default.temporaryDirectory.appendingPathComponent("apus-\(UUID())")
        defer { try? FileManager.default.removeItem(at: root) }
        try unpackFixture("stored-state/format-1", into: root.path)
        if backend == .store {
            let store = try await LogStore.open(root.path + "/store")
            try await check(store.log)
            return try await store.close()
        }
        let node = try await Node.start(
            ["log.dirs": root.path + "/store", "listeners": "PLAINTEXT://127.0.0.1:0"],
            options: nodeOptions)
        try await check(node.log)
        await node.stop()
    }

    private func check(_ log: EventLog) async throws {
        #expect(try await log.backend.offsets(of: "stock-commands", at: .earliest)[0] > 0)
        let stock = try await log.replicate(Stock(), as: "stock", options: stateOptions())
        let again = Stock.Command.add(item: "never", count: 1)
        #expect(try await stock.submit(again, id: CommandID("early", createdAt: 1000)) == -3)
        #expect(try await stock.submit(again, id: CommandID("late", createdAt: 2000)) == 1 << 40)
        #expect(try await stock.read { $0 } == expected)
        for lease in ["early", "late"] {
            let name = try Name(checking: lease, of: "a lease")
            let old = try #require(stock.instance.machine.withLock { $0.ledger.leases[name] })
            #expect(old.milliseconds == 500)
            #expect(
                try await stock.withLease(lease, duration: .seconds(600)) { $0.number } > old.number
            )
        }
        await stock.close()
    }
}

import ApusPrimitives
import ApusRecordFormat
import LogCore
import Synchronization

@testable import ApusEvents

/// A backend on which a job's first assignment is over by the time that the job asks. The wait for the
/// next one ends the run, with `end`.
struct RevokedBackend: EventBackend {
    static let end = "it waits for its next assignment"

    let base: any EventBackend

    private final class Feed: WorkFeed {
        let base: any WorkFeed
        let hasAsked = Mutex(false)

        init(_ base: any WorkFeed) { self.base = base }

        nonisolated(nonsending) func next(within milliseconds: Int64?) async throws -> Arrival {
            if hasAsked.withLock({ $0 }) { throw EventLogError(.invalidArgument, end) }
            return try await base.next(within: milliseconds)
        }

        func hold(assignment: Int) -> Bool {
            hasAsked.withLock { $0 = true }
            return false
        }

        func begin(_ assignment: Int, at offsets: [Place: Int64]) -> Bool {
            hold(assignment: assignment)
        }

        func pause(only places: Set<Place>) { base.pause(only: places) }
        func release() {}

        func truncations(in places: [Place], taken: [Place: Int64]) async throws -> [Place: Int64] {
            try await base.truncations(in: places, taken: taken)
        }

        func ends(of places: [Place], includingOpen: Bool) async throws -> [Place: Int64] {
            try await base.ends(of: places, includingOpen: includingOpen)
        }

        func commit(_ output: EventOutput, positions: [Place: Int64], stamps: [Place: String])
            -> [Place: Int64]?
        { nil }
    }

    nonisolated(nonsending) func work(
        _ request: WorkRequest,
        _ body: nonisolated(nonsending) (any WorkFeed) async throws -> Void
    ) async throws {
        try await base.work(request) { try await body(Feed($0)) }
    }

    // MARK: The rest is the base's

    var store: LogStore? { base.store }
    var runtime: EventRuntime { base.runtime }

    func ensure(_ topic: String, partitions: Int, keeping: Retention, isState: Bool) async throws {
        try await base.ensure(topic, partitions: partitions, keeping: keeping, isState: isState)
    }
    func ensure(_ topic: String, partitions: Int, forCopiesFrom sources: [String]) async throws {
        try await base.ensure(topic, partitions: partitions, forCopiesFrom: sources)
    }
    func ensure(_ request: TopicRequest) async throws { try await base.ensure(request) }
    func requireSync(of topic: String) async throws -> String? {
        try await base.requireSync(of: topic)
    }
    func describe(_ topic: String) async throws -> TopicFacts { try await base.describe(topic) }
    func describe(_ all: [String]) async throws -> [TopicFacts] { try await base.describe(all) }
    func gaps(of topic: String, below ends: [Int: Int64]) async throws -> [Int: OffsetGaps] {
        try await base.gaps(of: topic, below: ends)
    }
    func topicNames() async throws -> [String] { try await base.topicNames() }
    func grow(_ topic: String, to count: Int) async throws { try await base.grow(topic, to: count) }
    func trim(before offsets: [Place: Int64]) async throws { try await base.trim(before: offsets) }
    func recordLimit(of topic: String) async throws -> RecordLimit? {
        try await base.recordLimit(of: topic)
    }
    func partition(of key: RecordBytes, among count: Int) -> Int? {
        base.partition(of: key, among: count)
    }
    func deletesRecords(_ topic: String) async throws -> Bool {
        try await base.deletesRecords(topic)
    }
    func isCompacted(_ topic: String) async throws -> Bool? { try await base.isCompacted(topic) }
    func tombstoneRetention(of topic: String) async throws -> Int64? {
        try await base.tombstoneRetention(of: topic)
    }
    func offsets(of topic: String, at position: ReadPosition) async throws -> [Int64] {
        try await base.offsets(of: topic, at: position)
    }
    func ends(of topic: String, partitions: Int, includingOpen: Bool) async throws -> [Int64] {
        try await base.ends(of: topic, partitions: partitions, includingOpen: includingOpen)
    }
    func positions(of name: String, in topic: String) async throws -> [Int: Int64] {
        try await base.positions(of: name, in: topic)
    }
    func committedPositions(of name: String, in topic: String) async throws -> [Int:
        CommittedPosition]
    {
        try await base.committedPositions(of: name, in: topic)
    }
    func setPositions(of name: String, in topic: String, to offsets: [Int: Int64]) async throws {
        try await base.setPositions(of: name, in: topic, to: offsets)
    }
    func placesWithState(of name: String) async throws -> [Place] {
        try await base.placesWithState(of: name)
    }
    func requireStopped(_ stages: [StageInputs], instance: String?) async throws {
        try await base.requireStopped(stages, instance: instance)
    }
    func forgetPositions(_ stage: StageInputs) async throws {
        try await base.forgetPositions(stage)
    }
    func delete(_ topic: String) async throws { try await base.delete(topic) }
    func append(_ output: EventOutput) async throws { try await base.append(output) }
    func commit(_ output: EventOutput, instance: String?) async throws {
        try await base.commit(output, instance: instance)
    }
    func reportStall(_ message: String) { base.reportStall(message) }
    func reportLoss(_ message: String) { base.reportLoss(message) }
    func process(_ request: ProcessRequest) async throws { try await base.process(request) }
    nonisolated(nonsending) func read(
        _ request: ReadRequest,
        _ body: nonisolated(nonsending) (any RecordFeed) async throws -> Void
    ) async throws {
        try await base.read(request, body)
    }
}

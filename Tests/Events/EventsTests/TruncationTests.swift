import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Foundation
import Testing

@testable import ApusEventsClient

/// The input has the values 1 to 10, and loses the last five. Then 11 to 20 are appended.
@Suite("Whatever reads input goes on after a truncation", .timeLimit(.minutes(10)))
struct TruncationTests {
    /// Whether the broker can tell that it has lost records. Otherwise it uses their offsets again.
    enum Loss: CaseIterable { case known, unnoticed }

    private let site = Site()
    private let input = numbers("in")
    private let sums = numbers("sums")
    private let copies = numbers("copies")
    private var segment: String { site.data + "/in-0/00000000000000000000.log" }

    /// Returns the size of the input's file with the first five values.
    private func fill() async throws -> Int {
        try await site.open(.client) { rig in
            for topic in [input, sums, copies] {
                try await rig.log.ensure(topic, keeping: .forever)
            }
            try await rig.log.append(values: 1...5, to: input)
        }
        return try Data(contentsOf: URL(fileURLWithPath: segment)).count
    }

    private func truncate(to size: Int, _ loss: Loss) throws {
        let url = URL(fileURLWithPath: segment)
        try Data(contentsOf: url).prefix(size).write(to: url)
        let witnesses = [
            "apus-inventory", "recovery-point-offset-checkpoint", "replication-offset-checkpoint",
        ]
        for name in witnesses where loss == .unnoticed {
            try? FileManager.default.removeItem(atPath: "\(site.data)/\(name)")
        }
    }

    private var job: StreamJob {
        var job = StreamJob("job")
        let state: JobState<String, Int64> = job.state("sum", key: .utf8, value: .integer)
        job.on(input) { [sums] key, value, context in
            let sum = try (context.get("all", from: state) ?? 0) + value
            try context.set(sum, for: "all", in: state)
            try context.append(sum, key: key, to: sums)
        }
        return job
    }

    /// Runs each kind of reader to the end. Returns the sum of what each has handled in this call.
    private func readAll(_ log: EventLog) async throws -> [String: Int64] {
        let (summed, copied) = (try await total(log), try await log.rows(copies))
        try await log.run(job, until: .end)
        try await log.transform(input, as: "transform", until: .end) { batch, output in
            for event in batch { try output.append(event.value, key: event.key, to: copies) }
        }
        let processed = Watched<Int64>(0)
        try await log.process(input, as: "process", until: .end) { event in
            let value = try event.value
            processed.update { $0 += value }
        }
        return [
            "job": try await total(log) - summed, "process": processed.value,
            "consume": try await log.rest(of: input, as: "consume").reduce(0, +),
            "transform": try await log.rows(copies).map(\.value).reduce(0, +)
                - copied.map(\.value).reduce(0, +),
        ]
    }

    private func total(_ log: EventLog) async throws -> Int64 {
        try await log.rows(sums).map(\.value).max() ?? 0
    }

    private func each(_ sum: Int64) -> [String: Int64] {
        ["job": sum, "process": sum, "consume": sum, "transform": sum]
    }

    @Test(
        "each new record is handled once, whether it comes before or after the next run",
        arguments: Loss.allCases, [false, true])
    func goesOn(loss: Loss, runsInBetween: Bool) async throws {
        let size = try await fill()
        try await site.open(.client) { rig in
            try await rig.log.append(values: 6...10, to: input)
            #expect(try await readAll(rig.log) == each(55))
        }
        try truncate(to: size, loss)
        try await site.open(.client) { rig in
            if runsInBetween { #expect(try await readAll(rig.log) == each(0)) }
            // Without a gap, the log then ends where the readers had stopped.
            try await rig.log.append(values: 11...15, to: input)
            #expect(try await readAll(rig.log) == each(65))
            try await rig.log.append(values: 16...20, to: input)
            #expect(try await rig.log.lag(of: "consume", in: input) == 5)
            #expect(try await readAll(rig.log) == each(90))
        }
    }

    @Test(
        "a position without a leader epoch goes on at the log's end, unless it is that of a state")
    func withoutEpoch() async throws {
        let size = try await fill()
        try await site.open(.client) { rig in
            try await rig.log.append(values: 6...10, to: input)
            #expect(try await readAll(rig.log) == each(55))
            for name in ["job", "process", "consume", "transform"] {
                try await rig.kafka?.admin.setOffsets(of: name, to: [KafkaPartition("in", 0): 10])
            }
        }
        try truncate(to: size, .unnoticed)
        try await site.open(.client) { rig in
            // The records before the end might be new ones, which the state lacks.
            await expect(.offsetOutOfRange) { try await rig.log.run(job, until: .end) }
            try await rig.log.reset("job", in: input, to: .latest)
            #expect(try await readAll(rig.log) == each(0))
            try await rig.log.append(values: 11...20, to: input)
            #expect(try await readAll(rig.log) == each(155))
        }
    }

    @Test("the furthest position and its epoch say where the log was truncated")
    func evidence() {
        func at(_ offset: Int64, _ epoch: Int32?) -> GroupOffset {
            GroupOffset(offset, leaderEpoch: epoch)
        }
        var one = TruncationEvidence(committed: at(10, 0), end: 30, epochEnd: 15)
        #expect(one.truncation == nil)
        one.attempted = at(20, 0)
        #expect(one.truncation == 15)
        // Another instance has gone on in the next epoch.
        (one.committed, one.epochEnd) = (at(17, 1), 30)
        #expect(one.furthest == at(17, 1) && one.truncation == nil)

        var ahead = TruncationEvidence(committed: at(10, 0), handled: 20, end: 17, epochEnd: 15)
        #expect(ahead.truncation == nil)
        ahead.isEpochOver = true
        #expect(ahead.truncation == 15)
        let restored = TruncationEvidence(committed: at(10, nil), handled: 20, end: 15)
        #expect(restored.truncation == nil)
    }
}

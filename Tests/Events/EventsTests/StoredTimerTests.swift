import ApusEventsNode
import ApusTestSupport
import Testing

/// `Tests/Fixtures/stored.md` lists the sample's input. Only records move this job's time, so the
/// results do not depend on the clock.
@Suite("Timers and expiring state that an earlier release stored") struct StoredTimerTests {
    private static let sample = "stored-69a4fccd/69a4fccd-timers-clean"
    /// The keys that were put into the expiring state. Both partitions have some of them.
    private static let keys = ["expired", "soon", "renewed", "deleted", "lasting", "extended"]

    /// All times here are seconds after the sample's first record.
    private static func time(_ second: Int64) -> Int64 { 1_790_000_000_000 + second * 1000 }

    /// The job that wrote the sample. Its state belongs to these names and codecs.
    private static var job: StreamJob {
        var job = StreamJob("alarms")
        let once: JobTimers<String> = job.timers("once", key: .utf8) { key, context in
            try context.append(0, key: key, to: numbers("fired"))
        }
        let repeating: JobTimers<String> = job.timers("repeating", key: .utf8) {
            key, own, context in
            try context.append(0, key: key, to: numbers("fired"))
            try context.setTimer(at: context.timestamp + 70_000, for: key, in: own)
        }
        let released: Numbers = job.rekey("held", key: .utf8, value: .integer) { step, output in
            let holds: JobTimers<String> = step.timers("holds", key: .utf8) { key, context in
                try context.append(0, key: "released-\(key)", to: output)
            }
            step.on(numbers("hold")) { key, due, context in
                try context.setTimer(at: time(due), for: key, in: holds)
            }
            // These records move the step's time too.
            step.on(numbers("ask")) { _, _, _ in }
        }
        let values: JobState<String, Int64> = job.state(
            "values", key: .utf8, value: .integer, timeToLive: .seconds(100))
        job.on(numbers("set")) { key, due, context in
            try context.setTimer(at: due < 0 ? nil : time(due), for: key, in: once)
        }
        job.on(numbers("repeat")) { key, due, context in
            try context.setTimer(at: time(due), for: key, in: repeating)
        }
        job.on(numbers("put")) { key, value, context in
            try context.set(value < 0 ? nil : value, for: key, in: values)
        }
        job.on(numbers("ask")) { key, _, context in
            guard let value = try context.get(key, from: values) else { return }
            try context.append(value, key: key, to: numbers("found"))
        }
        job.on(released) { key, _, context in
            try context.append(0, key: key, to: numbers("fired"))
        }
        return job
    }

    /// A copy of the sample, and all the output that it must have so far.
    private struct Copy {
        let site = Site()
        var fired = [Row("past", 0, at: time(20)), Row("beat", 0, at: time(40))]
        var found = ["soon": 2, "renewed": 4, "lasting": 6, "extended": 7].map {
            Row($0.key, $0.value, at: time(100))
        }

        init() throws { try unpackFixture(sample, into: site.root) }

        /// Opens the store, appends the input, asks for every key, runs the job and compares its output.
        ///
        /// - Parameters:
        ///   - timers: the key and the time of each timer that must fire in this run.
        ///   - values: all that the state must have at that second.
        mutating func advance(
            to second: Int64, adding input: [(topic: String, key: String, value: Int64)] = [],
            fires timers: KeyValuePairs<String, Int64>, finds values: [String: Int64],
            at location: SourceLocation = #_sourceLocation
        ) async throws {
            let store = try await LogStore.open(site.root + "/store")
            for (topic, key, value) in input {
                try await store.log.append([Row(key, value, at: time(second))], to: numbers(topic))
            }
            try await store.log.append(
                keys.map { Row($0, 0, at: time(second)) }, to: numbers("ask"))
            try await store.log.run(job, until: .end)
            fired += timers.map { Row($0.key, 0, at: time($0.value)) }
            found += values.map { Row($0.key, $0.value, at: time(second)) }
            let firedRows = try await store.log.rows(numbers("fired"))
            let foundRows = try await store.log.rows(numbers("found"))
            #expect(firedRows == fired.sorted(), sourceLocation: location)
            #expect(foundRows == found.sorted(), sourceLocation: location)
            try await store.close()
        }
    }

    @Test("each timer fires once at its time, and each value lasts until its own")
    func goesOn() async throws {
        var copy = try Copy()
        try await copy.advance(
            to: 100, fires: [:], finds: ["soon": 2, "renewed": 4, "lasting": 6, "extended": 7])
        try await copy.advance(
            to: 101, fires: [:], finds: ["renewed": 4, "lasting": 6, "extended": 7])
        // The first times of "later", "cancelled" and "renewed" pass without an effect.
        try await copy.advance(
            to: 109,
            adding: [("set", "moved", 170), ("set", "dropped", -1), ("put", "extended", 8)],
            fires: [:], finds: ["renewed": 4, "lasting": 6, "extended": 8])
        try await copy.advance(
            to: 110, fires: ["plain": 110, "beat": 110],
            finds: ["renewed": 4, "lasting": 6, "extended": 8])
        try await copy.advance(
            to: 159, fires: ["earlier": 112, "released-parcel": 130, "unread": 140, "later": 150],
            finds: ["renewed": 4, "lasting": 6, "extended": 8])
        try await copy.advance(to: 160, fires: [:], finds: ["lasting": 6, "extended": 8])
        try await copy.advance(to: 199, fires: ["moved": 170, "beat": 180], finds: ["extended": 8])
        // The first time of "earlier" passes without an effect.
        try await copy.advance(
            to: 410, fires: ["beat": 250, "distant": 300, "beat": 320, "beat": 390], finds: [:])
    }
}

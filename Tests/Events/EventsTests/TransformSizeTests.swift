import ApusEventsNode
import Testing

@Suite("A transform whose results are far larger than its input") struct TransformSizeTests {
    /// Each record's result has so many bytes. Returns the indices of the results, in order.
    private func transform(
        _ sizes: [Int], limit: Int = 16 << 20, check: (EventLogError?, _ handled: Int) -> Void
    ) async throws -> [Int] {
        let store = try LogStore.inMemory()
        var settings = TopicSettings()
        settings.maximumBatchBytes = limit
        _ = try await store.createTopic("out", settings: settings)
        try await store.log.ensure(numbers("in"), keeping: .forever)
        try await store.log.append(values: 0..<Int64(sizes.count), to: numbers("in"))
        let results = EventTopic<Int64, String>("out", key: .integer, value: .utf8)
        var handled = 0
        do {
            try await store.log.transform(numbers("in"), as: "large", until: .end) {
                batch, output in
                for event in batch {
                    handled += 1
                    let text = String(
                        repeating: String(repeating: "x", count: 100),
                        count: sizes[Int(try event.value)] / 100)
                    try output.append(text, key: event.value, to: results)
                }
            }
            check(nil, handled)
        } catch let error as EventLogError {
            check(error, handled)
        }
        return try await store.log.read(results, until: .end) { events in
            try await events.reduce(into: []) { $0.append(Int(try $1.key)) }
        }
    }

    @Test("takes fewer records at a time, and handles each once")
    func steady() async throws {
        let keys = try await transform(Array(repeating: 600_000, count: 40)) { error, handled in
            #expect(error == nil && handled == 40)
        }
        #expect(keys == Array(0..<40))
    }

    @Test("repeats a batch in smaller ones if its results grow suddenly")
    func sudden() async throws {
        let sizes = (0..<200).map { $0 < 100 ? 100 : 20_000 }
        let keys = try await transform(sizes, limit: 50_000) { error, _ in #expect(error == nil) }
        #expect(keys == Array(0..<200))
    }

    @Test("stops at a record whose own result is too large")
    func single() async throws {
        let sizes = (0..<100).map { $0 == 50 ? 60_000 : 100 }
        let keys = try await transform(sizes, limit: 50_000) { error, _ in
            #expect(error?.kind == .tooLarge)
        }
        #expect(keys == Array(0..<50))
    }
}

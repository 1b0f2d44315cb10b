import LogCore
import Testing

@Suite("A cancelled task gets no further record")
struct StreamCancellationTests {
    private let rig = StoreRig()

    /// Cancels its task at the first record. Returns how many records came, and whether the loop threw.
    private func cancelled<Stream: AsyncSequence & Sendable>(_ stream: Stream) async -> [Int] {
        await Task {
            var count = 0
            do {
                for try await _ in stream {
                    unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
                    count += 1
                }
                return [count, 0]
            } catch {
                return [count, error is CancellationError ? 1 : -1]
            }
        }.value
    }

    @Test("follow ends, and every stream that promises all records throws")
    func streams() async throws {
        let (ends, fails) = ([1, 0], [1, 1])
        let topic = try await rig.open().createTopic("t")
        try await topic.append((0..<100).map { NewRecord("\($0)") })
        let second = try await rig.openReadOnly().topic("t")
        #expect(await cancelled(topic.follow(from: .earliest)) == ends)
        #expect(await cancelled(second.follow(from: .earliest)) == ends)
        #expect(await cancelled(topic.records()) == fails)
        #expect(await cancelled(second.records()) == fails)
        #expect(await cancelled(try topic.partition(0).reversedRecords()) == fails)

        let cursor = try topic.store.cursor(named: "c")
        let work: CursorStream = topic.follow(cursor)
        #expect(await cancelled(work) == ends)
        try await work.commit()
        #expect(try await cursor.position(of: topic.partition(0)) == 1)
    }
}

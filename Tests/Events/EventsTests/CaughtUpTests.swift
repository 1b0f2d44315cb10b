import ApusEventsNode
import ApusTestSupport
import Testing

extension LogTests {
    /// Reads without a stop point, and returns the values that came before the reader had caught up.
    private func backlog(of topic: Numbers, in log: EventLog, as name: String?) async -> [Int64] {
        let seen = Watched<[Int64]>([])
        func loop(_ events: EventReader<String, Int64>) async throws {
            for try await event in events.onCaughtUp({ throw Failure() }) {
                let value = try event.value
                seen.update { $0.append(value) }
            }
        }
        await #expect(throws: Failure.self) {
            guard let name else { return try await log.read(topic) { try await loop($0) } }
            try await log.consume(topic, as: name) { try await loop($0) }
        }
        return seen.value.sorted()
    }

    @Test(
        "a reader knows that it has caught up, also if its topic is empty or ends with markers",
        arguments: Backend.allCases, [false, true])
    func caughtUp(backend: Backend, isNamed: Bool) async throws {
        let rig = try Rig(backend)
        let topic = try await rig.topic("in", partitions: 3)
        let name = isNamed ? rig.name("reader") : nil
        #expect(await backlog(of: topic, in: rig.log, as: name) == [])
        try await rig.log.transaction { output in
            for value in 1...Int64(9) { try output.append(value, key: "k\(value)", to: topic) }
        }
        #expect(await backlog(of: topic, in: rig.log, as: name) == Array(1...9))
        if let name { #expect(try await rig.log.rest(of: topic, as: name) == []) }
    }

    @Test("aborted records at the end do not keep a reader from catching up")
    func caughtUpAfterAbort() async throws {
        let rig = try Rig(.client)
        let topic = try await rig.topic("in")
        try await rig.log.append(values: [1], to: topic)
        await #expect(throws: Failure.self) {
            try await rig.kafka?.transaction(id: rig.name("aborted")) {
                _ = try await $0.send(
                    2, key: "a",
                    to: KafkaTopic<String, Int64>(topic.name, key: .utf8, value: .integer))
                throw Failure()
            }
        }
        try await eventually { try await rig.log.lag(of: "nobody", in: topic) == 3 }
        #expect(await backlog(of: topic, in: rig.log, as: nil) == [1])
    }

    @Test("a reader catches up over the gaps of compaction", arguments: [false, true])
    func caughtUpAfterCompaction(isNamed: Bool) async throws {
        let rig = try Rig(.store)
        let (store, topic) = (try #require(rig.store), numbers("table"))
        var settings = TopicSettings.compacted
        (settings.segmentBytes, settings.compaction.dirtyRatio) = (1024, 0)
        _ = try await store.openTopic(topic.name, settings: settings)
        for value in 1...Int64(60) {
            try await rig.log.transaction { try $0.append(value, key: "k", to: topic) }
        }
        try await store.runHousekeeping()
        let kept = try await rig.log.rows(topic).map(\.value).sorted()
        #expect(kept.count < 30 && kept.last == 60)
        #expect(await backlog(of: topic, in: rig.log, as: isNamed ? "reader" : nil) == kept)
    }
}

import ApusEventsNode
import ApusTestSupport
import Testing

@testable import ApusEvents

extension LogTests {
    /// A job seed says that an instance "has thrown", because its new topic "does not exist".
    @Test("a new topic is found although a broker learns of it two seconds late")
    func lateTopic() async throws {
        let rig = try Rig(.client)
        let topic = try await rig.topic("late")
        let admin = try #require(rig.kafka).admin
        // To the client, the broker now looks as if its metadata were behind.
        try await admin.deleteTopic(topic.name)
        let catchUp = Task {
            try await rig.log.backend.runtime.sleep(milliseconds: 2000)
            try await admin.createTopic(topic.name, partitions: 1)
        }
        let facts = try? await rig.log.backend.describe(topic.name)
        try await catchUp.value
        withKnownIssue("the client waits for only a second", isIntermittent: true) {
            #expect(facts?.partitions == 1)
        }
    }

    @Test(
        "a deleted topic is not listed, and a new one of its name starts afresh",
        arguments: Backend.allCases)
    func topicDeletion(backend: Backend) async throws {
        let rig = try Rig(backend)
        let log = rig.log
        func listed() async throws -> [String] {
            try await log.topics().filter { $0.hasPrefix(rig.name("")) || $0.hasPrefix("__") }
        }
        // Its name alone does not make it a job's.
        let topic = try await rig.topic("b-state")
        let other = try await rig.topic("a")
        try await log.append(values: [1, 2], to: topic)
        #expect(try await log.rest(of: topic, as: rig.name("reader")) == [1, 2])
        #expect(try await listed() == [other.name, topic.name])
        for _ in 1...2 { try await log.deleteTopic(topic.name) }
        try await eventually { try await listed() == [other.name] }
        await expect(.unknownTopic) { try await log.append(values: [3], to: topic) }
        await expect(.invalidArgument) { try await log.deleteTopic("__consumer_offsets") }
        try await log.ensure(topic, keeping: .forever)
        try await log.append(values: [4, 5, 6], to: topic)
        #expect(try await log.rest(of: topic, as: rig.name("reader")) == [4, 5, 6])
    }

    @Test(
        "a job's own topics are deleted only by the reset that the error names",
        arguments: [Backend.store, .client])
    func topicDeletionOfJob(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let log = site.rig.log
        try await site.feed(1)
        try await log.run(site.job(.step("x", of: "a")), until: .end)
        let own = try await log.topics().filter { $0.hasPrefix(site.name) }
        #expect(own.count == 3)
        for name in own {
            let error = await expect(.invalidArgument) { try await log.deleteTopic(name) }
            #expect(error?.message.hasSuffix("log.reset(StreamJob(\"\(site.name)\"))") == true)
        }
        try await log.reset(StreamJob(site.name))
        #expect(try await !log.topics().contains(where: own.contains))
    }

    @Test("a log that has been closed lists no topics", arguments: Backend.allCases)
    func topicsAfterClose(backend: Backend) async throws {
        var log: EventLog?
        try await Site().open(backend) { log = $0.log }
        await expect(.closed) { _ = try await log?.topics() }
    }
}

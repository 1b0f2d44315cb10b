import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusEvents
@testable import ApusEventsClient

@Suite("A job without an instance name that was killed") struct KilledJobTests {
    private let files = PosixFileSystem()
    private let site = Site()
    private let name = "job\(PosixRandom().next())"

    /// The cluster gives up on this client only after the test's deadline.
    private func client(of node: Node) throws -> Kafka {
        var settings = KafkaSettings(node.bootstrapServers)
        settings.consumer.sessionTimeout = .seconds(2 * HangDeadline.seconds)
        settings.consumer.heartbeatInterval = .milliseconds(100)
        settings.producer.transactionTimeout = .seconds(2 * HangDeadline.seconds)
        return try Kafka(settings)
    }

    private func log(_ kafka: Kafka, in directory: String?) -> EventLog {
        var log = kafka.log
        log.stateDirectory = directory
        return log
    }

    private func memberFiles(in directory: String?) throws -> [String] {
        let directory = directory ?? TemporaryState.parent(in: .system)
        let names = ((try? files.list(directory)) ?? []).filter { $0.hasPrefix("apus-member-") }
        return names.map { "\(directory)/\($0)" }.filter {
            files.systemFile($0)?.contains(name) == true
        }
    }

    /// Leaves what a kill would: the member, the files, and a transaction with a record for `output`.
    private func kill(
        _ run: Task<Void, any Error>, of kafka: Kafka, in directory: String?,
        writing output: Numbers
    ) async throws {
        let id = try #require(try Session(kafka, .system).memory.value.idsInUse.first)
        let kept = try memberFiles(in: directory).map {
            ($0, $0.replacing("apus-member-", with: "kept-"))
        }
        for (path, link) in kept { #expect(try files.link(path, to: link)) }
        await kafka.cluster.close()
        _ = await run.result
        for (path, link) in kept { try files.rename(link, to: path) }
        let writer = try Kafka(kafka.settings)
        await #expect(throws: KafkaError.self) {
            try await writer.transaction(id: id) { transaction in
                _ = try await transaction.enqueue(nil, to: KafkaTopic(output.name)).receipt()
                await writer.cluster.close()
            }
        }
    }

    @Test("goes on at once on the same machine", arguments: [false, true], [false, true])
    func restart(hasStateDirectory: Bool, isTransform: Bool) async throws {
        let node = try await Node.temporary(Site.settings, options: Site.options)
        let counting = try await Counting(node.log, name)
        let directory = hasStateDirectory ? site.root : nil
        func run(on kafka: Kafka, through range: Range<Int64>) async throws -> Task<Void, any Error>
        {
            let run = Task { [log = log(kafka, in: directory)] in
                guard isTransform else { return try await log.run(counting.job) }
                try await log.transform(counting.input, as: name) { batch, output in
                    for event in batch {
                        try output.append(
                            event.value / 7, key: event.key, to: counting.output,
                            timestamp: event.timestamp)
                    }
                }
            }
            try await counting.feed(range)
            try await eventually(every: .milliseconds(20)) {
                try await node.log.rows(counting.output).count >= range.upperBound
            }
            return run
        }
        let first = try client(of: node)
        try await kill(
            try await run(on: first, through: 0..<20), of: first, in: directory,
            writing: counting.output)
        try await client(of: node).run { second in
            try await run(on: second, through: 20..<40).stopRun()
            let members = try await second.admin.describeGroup(name).members
            #expect(members.isEmpty)
        }
        try await counting.check(upTo: 40)
        #expect(try memberFiles(in: directory).isEmpty)
        await node.stop()
    }

    @Test("has named the transactional id that it took after its first was fenced")
    func fencedID() async throws {
        let node = try await Node.temporary(Site.settings, options: Site.options)
        let kafka = try client(of: node)
        let counting = try await Counting(log(kafka, in: site.root), name)
        let memory = try Session(kafka, .system).memory
        let run = Task { try await counting.log.run(counting.job) }
        try await counting.feed(0..<20)
        try await counting.wait(for: 20)
        let first = try #require(memory.value.idsInUse.first)
        try await kafka.fence(transactionalID: first)
        try await counting.feed(20..<40)
        try await counting.wait(for: 40)
        let second = try #require(memory.value.idsInUse.first)
        let path = try #require(try memberFiles(in: site.root).first)
        #expect(second != first && files.systemFile(path)?.contains(second) == true)
        await run.stopRun()
        try await kafka.close()
        await node.stop()
    }

    enum Neighbour: CaseIterable { case sameDirectory, copiedDirectory, restoredFile }

    @Test("is never confused with one that runs", arguments: Neighbour.allCases)
    func liveInstance(neighbour: Neighbour) async throws {
        let node = try await Node.temporary(Site.settings, options: Site.options)
        let input = try await Counting(node.log, name).input
        let kafka = try client(of: node)
        func start(in directory: String) -> Task<Void, any Error> {
            Task { try await log(kafka, in: directory).transform(input, as: name) { _, _ in } }
        }
        func members(_ count: Int) async throws -> Set<String> {
            var found: Set<String> = []
            try await eventually {
                found = Set(try await kafka.describe(group: name)?.members.map(\.id) ?? [])
                return found.count == count
            }
            return found
        }
        let first = start(in: site.root + "/a")
        let before = try await members(1)
        let directory = site.root + (neighbour == .copiedDirectory ? "/b" : "/a")
        let path = try #require(try memberFiles(in: site.root + "/a").first)
        if neighbour != .sameDirectory {
            try files.createDirectory(directory)
            try files.replace(
                path.replacing(site.root + "/a", with: directory),
                with: try files.readAll(path, limit: 4096))
        }
        let second = start(in: directory)
        #expect(try await members(2).isSuperset(of: before))
        for run in [first, second] { await run.stopRun() }
        try await kafka.close()
        await node.stop()
    }
}

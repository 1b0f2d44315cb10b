internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus archive verify`.
struct ArchiveVerify: ClusterCommand {
    static let help = """
        usage: apus archive verify [--topic TOPIC] [--quick]

        Has the brokers read every object that the tiered topics need, and names those
        that are missing or damaged. The brokers upload them again from their disks if
        they can. The exit code is 1 if something stays lost.

          --topic TOPIC           only this topic
          --quick                 lists the pieces instead of downloading them, which
                                  finds missing objects but not damaged records

          $ apus archive verify --topic orders

        """

    static let options = [Option("--topic", "TOPIC"), Option("--quick")]

    private let topic: String?
    private let isQuick: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        (topic, isQuick) = (options.text("--topic"), options.has("--quick"))
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var (topics, code) = try await session.tieredTopics(named: topic)
        var (partitions, objects, repaired, lost) = (0, Int64(0), 0, 0)
        while let topic = topics.popFirst() {
            let lostBefore = lost
            for partition in topic.partitions {
                do {
                    let verdict = try await PartitionVerdict(
                        of: partition, in: topic.name, isQuick: isQuick, session)
                    verdict.write(session)
                    (partitions, objects) = (partitions + 1, objects &+ verdict.objectCount)
                    repaired += verdict.repaired.count
                    lost += verdict.lost.count
                } catch {
                    code = code.combined(with: session.say(error))
                }
            }
            guard lost > lostBefore else { continue }
            code = code.combined(with: .failed)
            session.note(
                "put the lost objects back from a copy of the bucket, or let consumers pass them "
                    + "with apus archive skip-lost --topic \(topic.name)")
        }
        if !session.usesJSON {
            session.output.write(
                line:
                    "partitions \(partitions)  objects \(objects)  repaired \(repaired)  lost \(lost)"
            )
        }
        return code
    }
}

/// `apus archive skip-lost`.
struct ArchiveSkipLost: ClusterCommand {
    static let help = """
        usage: apus archive skip-lost --topic TOPIC [--execute]

        Gives up the records that neither the bucket nor a replica has, so that
        consumers pass their offsets. All other records stay. It first verifies and
        repairs the topic, and every replica has to take part in that.

          --topic TOPIC           the topic
          --execute               gives them up; the default is a dry run

          $ apus archive skip-lost --topic orders --execute

        """

    static let options = [Option("--topic", "TOPIC"), Option("--execute")]

    private let topic: String
    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        guard let topic = options.text("--topic") else {
            throw UsageError(reason: "--topic is needed")
        }
        (self.topic, executes) = (topic, options.has("--execute"))
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var (topics, code) = try await session.tieredTopics(named: topic)
        var isAnyLost = false
        for partition in topics.popFirst()?.partitions ?? [] {
            do {
                // The leader remembers the damage that reads and a full verification have found.
                var verdict = try await PartitionVerdict(
                    of: partition, in: topic, isQuick: true, session)
                verdict.write(session)
                isAnyLost = isAnyLost || !verdict.lost.isEmpty
                if executes, !verdict.lost.isEmpty { try await skip(&verdict, session) }
            } catch {
                code = code.combined(with: session.say(error))
            }
        }
        if isAnyLost, !executes { session.writeDryRun("gives up those records") }
        if !isAnyLost, code == .success, !session.usesJSON {
            session.output.write(line: "nothing of \(topic) is known to be lost")
        }
        return code
    }

    private func skip(_ verdict: inout PartitionVerdict, _ session: ClusterSession) async throws {
        if verdict.obstacles.isEmpty { try await verdict.skipLost(session) }
        guard verdict.lost.isEmpty else {
            let reason =
                verdict.obstacles.first
                ?? "a replica has yet to catch up, or more is lost: run apus archive verify, and try again"
            throw ClientError.invalid("the lost records of \(verdict.id) stay, because \(reason)")
        }
        guard session.usesJSON else {
            return session.output.write(line: "\(verdict.id): consumers now pass the lost records")
        }
        var object = JSONObject(session.output)
        object.add("topic", topic)
        object.add("partition", Int64(verdict.id.partition.rawValue))
        object.add("skipped", true)
        object.end()
    }
}

/// `apus archive recreate`.
struct ArchiveRecreate: ClusterCommand {
    static let help = """
        usage: apus archive recreate [--execute]

        Creates the cluster's folder again in a bucket that has lost it. The brokers
        then upload what they still have on their disks. First make sure that
        remote.storage.url is right, and that a directory is mounted.

          --execute               creates it; the default is a dry run

          $ apus archive recreate --execute

        """

    static let options = [Option("--execute")]

    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        executes = options.has("--execute")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let broker = try await session.archiveBroker()
        let archive = try await session.admin.manageArchive(.describe, .init(), at: broker)
        var isRecreated = false
        if executes {
            let response = try await session.run(.recreate, VerifyArchiveRequest(), at: broker)
            isRecreated = response.isRecreated
        }
        guard !session.usesJSON else {
            var object = JSONObject(session.output)
            object.add("location", archive.location)
            object.add("folder", archive.folder)
            object.add("recreated", isRecreated)
            object.end()
            return .success
        }
        let place = "folder \(archive.folder) in \(archive.location)"
        if executes {
            let outcome = isRecreated ? "is created again" : "is there already"
            session.output.write(line: "\(place) \(outcome); run apus archive verify --quick next")
        } else {
            session.output.write(line: "\(place) would be created if it is missing")
            session.writeDryRun("creates it")
        }
        return .success
    }
}

extension ClusterSession {
    /// By name. The code tells of brokers that could not be asked for theirs.
    ///
    /// - Parameter name: nil for all.
    fileprivate func tieredTopics(named name: String?) async throws -> (
        ArraySlice<ClusterMetadata.Topic>, ExitCode
    ) {
        let (reports, failures) = try await admin.archiveReports()
        let code = failures.reduce(ExitCode.success) { $0.combined(with: say($1)) }
        let tiered = Set(reports.flatMap(\.response.topics).map(\.name.exact))
        if let name {
            let topic = try await cluster.describe(topics: [name], by: deadline).topic(name)
            guard tiered.contains(name.exact) || !failures.isEmpty else {
                throw ClientError.invalid("\(name) is not tiered, or has no leader")
            }
            return ([topic], code)
        }
        let all = try await cluster.describe(topics: nil, by: deadline).topics
        // Only its leaders tell that a topic is tiered.
        let topics = all.filter { topic in
            tiered.contains(topic.name.exact)
                || (!topic.isInternal && topic.partitions.allSatisfy { $0.leader == nil })
        }
        return (topics.sorted { $0.name.exact < $1.name.exact }[...], code)
    }
}

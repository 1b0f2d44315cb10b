internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus topic delete`.
struct TopicDelete: ClusterCommand {
    static let help = """
        usage: apus topic delete TOPIC... [--execute | --dry-run]

        Deletes topics with all their records. On a terminal it asks first.

          --execute   does not ask
          --dry-run   only shows what would be deleted

          $ apus topic delete orders

        """

    static let options = [.topicOperand, Option("--execute"), Option("--dry-run")]

    private let topics: [String]
    private let executes: Bool
    private let isDryRun: Bool

    init(_ options: Options) throws(UsageError) {
        topics = try options.operands("TOPIC")
        executes = options.has("--execute")
        isDryRun = options.has("--dry-run")
        if executes, isDryRun {
            throw UsageError(reason: "--execute and --dry-run do not go together: leave one out")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var code = ExitCode.success
        for topic in topics {
            do {
                if isDryRun {
                    let what = try await describe(find(topic, session), session)
                    write(topic, "\(what) would be deleted", session)
                    continue
                }
                if !executes, session.shell.ask != nil { try await confirm(topic, session) }
                try await session.admin.delete(topic: topic)
                write(topic, "topic \(topic) deleted", session)
            } catch {
                code = code.combined(with: session.say(error))
            }
        }
        if !isDryRun { await session.warnOfDeadLetters(to: topics) }
        return code
    }

    /// Throws unless the person at the terminal agrees, and the name still means the same topic then.
    private func confirm(_ name: String, _ session: ClusterSession) async throws {
        let topic = try await find(name, session)
        let what = try await describe(topic, session)
        guard ["y", "yes"].contains(session.ask("Delete \(what)? [y/N] ")?.lowercased()) else {
            throw ClientError.invalid("\(what) was not deleted; --execute deletes without asking")
        }
        guard try await find(name, session).id == topic.id else {
            throw ClientError.invalid(
                "topic \"\(name)\" was deleted and created again meanwhile; the new one is kept")
        }
    }

    private func find(_ name: String, _ session: ClusterSession) async throws
        -> ClusterMetadata.Topic
    {
        try await session.cluster.describe(topics: [name], by: session.deadline).topic(name)
    }

    /// The topic's name and how many records it has.
    private func describe(_ topic: ClusterMetadata.Topic, _ session: ClusterSession) async throws
        -> String
    {
        let starts = try await session.knownOffsets(of: [topic], at: .earliest)
        let ends = try await session.knownOffsets(of: [topic], at: .latest)
        let gaps = try await session.admin.gaps(below: ends)
        let count = topic.partitionIDs.total {
            Offset.count(from: starts[$0] ?? nil, to: ends[$0] ?? nil, without: gaps[$0])
        }
        return "topic \"\(topic.name)\" with \(count?.counted("record") ?? "its records")"
    }

    private func write(_ topic: String, _ line: String, _ session: ClusterSession) {
        guard session.usesJSON else { return session.output.write(line + "\n") }
        var object = JSONObject(session.output)
        object.add("topic", topic)
        object.add("deleted", !isDryRun)
        object.end()
    }
}

/// `apus topic delete-records`.
struct TopicDeleteRecords: ClusterCommand {
    static let help = """
        usage: apus topic delete-records TOPIC[:PARTITIONS]... --before PLACE

        Deletes the oldest records of each partition.

          --before PLACE          an offset, an age, a time, -N to keep the last N
                                  offsets, or latest for all records
          --execute               applies the change; the default is a dry run

          $ apus topic delete-records orders --before 7d
          $ apus topic delete-records orders:0,2 --before 1500 --execute

        """

    static let options = [.topicOperand, Option("--before", "PLACE"), Option("--execute")]

    private let selections: [PartitionSelection]
    private let place: RecordPlace
    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        selections = try options.partitionSelections()
        if selections.isEmpty { throw UsageError(reason: "which TOPIC?") }
        guard let place = try options.place("--before") else {
            throw UsageError(
                reason: "no position given; add --before PLACE, or --before latest for all records")
        }
        self.place = place
        executes = options.has("--execute")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let known = try await session.cluster.describe(
            topics: selections.map(\.topic), by: session.deadline)
        let partitions = Set(try selections.flatMap { try $0.of(known.topic($0.topic)) }).sorted()
        let starts = try await RecordPlace.query(.earliest).offsets(of: partitions, session.admin)
        var new = try await place.offsets(of: partitions, session.admin).merging(
            starts, uniquingKeysWith: max)
        let ends = try await RecordPlace.query(.latest).offsets(of: partitions, session.admin)
        if let short = partitions.first(where: { new[$0] ?? .zero > ends[$0] ?? .zero }) {
            throw ClientError.invalid(
                "partition \(short) ends at \(ends[short].text); --before latest deletes all records"
            )
        }
        let gaps = try await session.admin.gaps(below: ends)
        var code = ExitCode.success
        if executes {
            new = session.offsets(try await session.admin.deleteRecords(before: new), &code)
        }
        let listing = Listing<TopicPartition>([
            .init("TOPIC", "topic") { .text($0.topic) },
            .init("PARTITION", "partition") { .number(Int64($0.partition.rawValue)) },
            .init("START", "start") { .number(starts[$0]?.rawValue) },
            .init("NEW START", "newStart") { .number(new[$0]?.rawValue) },
            .init("RECORDS", "records") {
                .count(Offset.count(from: starts[$0], to: new[$0], without: gaps[$0]))
            },
            .init("DELETED", "deleted") { .flag(executes && new[$0] != nil) },
        ])
        listing.write(partitions, session)
        if !executes { session.writeDryRun("deletes") }
        return code
    }
}

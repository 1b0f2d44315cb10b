internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus prune`: removes kept copies, or topics from them, without asking the cluster for anything.
///
/// The manifest is committed before any file is removed, so an interrupted run leaves each copy whole
/// or gone. The next backup or prune frees the space.
///
/// It is not a flag of `apus backup`, so that a scheduled backup cannot turn into one that only prunes.
struct PruneCommand: ClusterCommand {
    static let help = """
        usage: apus prune DIRECTORY [OPTION]...

        Removes kept copies from a backup, and frees their space. It never changes the
        latest backup, and needs no cluster. apus restore --list shows the copies.

          --kept N                removes kept copy N; may be repeated
          --older-than T          removes the copies that were kept for that long
          -t, --topic TOPIC       removes only this topic from them; may be a glob
                                  pattern, and repeated
          --exclude-topic TOPIC   leaves this topic in them; likewise

        \(BackupLocation.help)

          $ apus prune /mnt/backups/kafka --older-than 30d

        """

    static let options =
        [Option("--kept", "N", repeats: true), Option("--older-than", "T")] + TopicChoice.options
        + BackupLocation.options

    private let location: BackupLocation
    private let topics: TopicChoice
    private let numbers: [UInt32]
    /// In milliseconds.
    private let age: Int64?

    init(_ options: Options) throws(UsageError) {
        location = try BackupLocation(options)
        topics = TopicChoice(options)
        age = try options.timeSpan("--older-than")
        numbers = try options.texts("--kept").map { text throws(UsageError) in
            guard let number = UInt32(text) else {
                throw UsageError(reason: "--kept \(text): the number of a kept copy expected")
            }
            return number
        }
        if numbers.isEmpty, age == nil {
            throw UsageError(reason: "which copies? Give --kept or --older-than")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await location.open(for: .pruning, session) { directory in
            try prune(directory, session)
            return .success
        }
    }

    private func prune(_ directory: ClusterBackupDirectory, _ session: ClusterSession) throws {
        var backup = try directory.completeManifest(note: session.note)
        for number in numbers { _ = try backup.keptCopy(number) }
        let (now, before) = (session.cluster.clock.wall(), backup.byteCount)
        let due = backup.kept.filter { isDue($0, at: now) }
        if !numbers.isEmpty {
            try topics.expectMatches(among: due.flatMap(\.topicNames), in: "the copies to prune")
        }
        let pruned = due.filter {
            topics.isEverything || $0.topicNames.contains(where: topics.contains)
        }
        backup.kept = backup.kept.compactMap { copy in
            guard pruned.contains(where: { $0.number == copy.number }) else { return copy }
            var rest = copy
            rest.backup = copy.backup.keepingTopics { !topics.contains($0.name) }
            return rest.topicNames.isEmpty ? nil : rest
        }
        // The id stays, so an unfinished restore can still be continued.
        if !pruned.isEmpty { try directory.commit(backup, written: []) }
        try directory.removeUnlisted()
        write(pruned, freed: before - backup.byteCount, backup.kept, session)
    }

    private func isDue(_ copy: KeptCopy, at now: Timestamp) -> Bool {
        if let age, now.rawValue &- copy.keptAt.rawValue >= age { return true }
        return numbers.contains(copy.number)
    }

    private func write(
        _ pruned: [KeptCopy], freed: Int64, _ kept: [KeptCopy], _ session: ClusterSession
    ) {
        guard session.usesJSON else {
            let size = Cell.bytes(freed).shown(isHuman: true)
            session.output.write("\(pruned.countedCopies()) pruned: \(size) freed\n")
            return kept.write(to: session.output)
        }
        var object = JSONObject(session.output)
        object.add("pruned", Int64(pruned.count))
        object.add("freedBytes", freed)
        object.add(kept: kept, session.output)
        object.end()
    }
}

internal import ApusArguments
internal import ApusClient
internal import ApusClusterBackup
internal import ApusPrimitives

/// `apus prune`: removes kept copies, or topics from them, without asking the cluster for anything.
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
    private let pruning: BackupPruning

    init(_ options: Options) throws(UsageError) {
        location = try BackupLocation(options)
        let age = try options.timeSpan("--older-than")
        let numbers = try options.texts("--kept").map { text throws(UsageError) -> UInt32 in
            guard let number = UInt32(text) else {
                throw UsageError(reason: "--kept \(text): the number of a kept copy expected")
            }
            return number
        }
        if numbers.isEmpty, age == nil {
            throw UsageError(reason: "which copies? Give --kept or --older-than")
        }
        pruning = BackupPruning(topics: TopicChoice(options), numbers: numbers, age: age)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await location.open(for: .pruning, session) { directory in
            let (pruned, freed, kept) = try pruning.run(in: directory, session.forBackups)
            write(pruned, freed: freed, kept, session)
            return .success
        }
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

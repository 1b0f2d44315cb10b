internal import ApusArguments
internal import ApusMetadata
internal import ApusPrimitives

/// Which part of a backup's directory the command line wants restored, and under which name.
struct RestoreChoice {
    static let options =
        TopicChoice.options + [
            Option("--kept", "N"), Option("--as", "NAME"), Option("--no-offsets"),
        ]

    /// For the only topic.
    let newName: String?
    private let topics: TopicChoice
    private let kept: UInt32?
    private let skipsOffsets: Bool

    /// Topics that are asked for by name may go into a live cluster. They come with their own settings
    /// and group offsets, and nothing else of the cluster changes.
    var scope: RestorePlan.Scope { topics.included.isEmpty ? .cluster : .topics }

    init(_ options: Options) throws(UsageError) {
        topics = TopicChoice(options)
        kept = try options.number("--kept", in: 1...UInt32.max)
        skipsOffsets = options.has("--no-offsets")
        newName = options.text("--as")
        guard let newName else { return }
        guard topics.included.count == 1 else {
            throw UsageError(reason: "--as needs one --topic")
        }
        if let problem = TopicName.problem(with: newName) {
            throw UsageError(reason: "--as: \(problem)")
        }
        if TopicName.isInternal(newName) || newName == TopicName.clusterMetadata
            || RestoreMarker(newName) != nil
        {
            throw UsageError(reason: "--as \(newName): that name is reserved; choose another")
        }
    }

    /// The chosen topics, still under their old names.
    ///
    /// - Parameter note: is told which kept copies are used or left out.
    func select(from manifest: ClusterBackup, note: (String) -> Void) throws -> ClusterBackup {
        let copy = try keptCopy(in: manifest)
        let source = copy?.backup ?? manifest
        try topics.expectMatches(
            among: source.userTopics.map(\.name),
            in: copy.map { "kept copy \($0.number)" } ?? "the latest backup")
        var part = source.keepingTopics { topics.contains($0.name) }
        if part.userTopics.isEmpty, !topics.isEverything {
            throw BackupFailure("no topic is left to restore; see apus restore --list")
        }
        if newName != nil, part.userTopics.count > 1 {
            throw BackupFailure("--as needs one topic, and \(part.userTopics.count) match")
        }
        if skipsOffsets { part.removeOffsets() }
        if scope == .topics { part.settings = ClusterSettings() }
        guard kept == nil else { return part }
        if let copy { note("the latest backup lacks that topic; using kept copy \(copy.number)") }
        let others = manifest.kept.filter {
            $0.number != copy?.number
                && (scope == .cluster || $0.topicNames.contains(where: topics.contains))
        }
        if !others.isEmpty {
            note("this leaves out \(others.countedCopies("kept ")); see --list and --kept")
        }
        return part
    }

    /// Without `--kept`, the newest copy stands in if the latest backup has none of the topics that are named.
    private func keptCopy(in manifest: ClusterBackup) throws -> KeptCopy? {
        if let kept { return try manifest.keptCopy(kept) }
        let latest = manifest.userTopics.map(\.name)
        guard let missing = topics.unmatched(among: latest) else { return nil }
        if !latest.contains(where: topics.contains),
            let copy = manifest.kept.last(where: { $0.topicNames.contains(where: topics.contains) }
            ),
            topics.unmatched(among: copy.topicNames) == nil
        {
            return copy
        }
        // Any one source would give an older topic than the user has of that name, or none.
        if topics.unmatched(among: latest + manifest.kept.flatMap(\.topicNames)) == nil {
            throw BackupFailure(
                "\(missing) is only in a kept copy, and the newest records of the named topics are in "
                    + "different places; restore one topic at a time, or choose a copy with --kept")
        }
        return nil
    }
}

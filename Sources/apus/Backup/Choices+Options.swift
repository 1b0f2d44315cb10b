internal import ApusArguments
internal import ApusClusterBackup
internal import ApusMetadata

extension TopicChoice {
    static let options = [
        Option("--topic", "TOPIC", repeats: true, or: ["-t"]),
        Option("--exclude-topic", "TOPIC", repeats: true),
    ]

    init(_ options: Options) {
        self.init(included: options.texts("--topic"), excluded: options.texts("--exclude-topic"))
    }
}

extension RestoreChoice {
    static let options =
        TopicChoice.options + [
            Option("--kept", "N"), Option("--as", "NAME"), Option("--no-offsets"),
        ]

    init(_ options: Options) throws(UsageError) {
        let (topics, newName) = (TopicChoice(options), options.text("--as"))
        self.init(
            topics: topics, kept: try options.number("--kept", in: 1...UInt32.max),
            skipsOffsets: options.has("--no-offsets"), newName: newName)
        guard let newName else { return }
        guard topics.included.count == 1 else {
            throw UsageError(reason: "--as needs one --topic")
        }
        if let problem = TopicName.problem(with: newName) {
            throw UsageError(reason: "--as: \(problem)")
        }
        if Self.isReserved(newName) {
            throw UsageError(reason: "--as \(newName): that name is reserved; choose another")
        }
    }
}

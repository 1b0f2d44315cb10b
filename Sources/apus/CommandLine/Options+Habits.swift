internal import ApusArguments

extension Option {
    /// Kafka's tools and kcat name a topic or a group by an option.
    static let topicOperand = Option("--topic", "TOPIC", or: ["-t"]).asOperand
    static let groupOperand = Option("--group", "GROUP").asOperand
}

extension Options {
    /// For options that people try, and that are left out on purpose.
    private static let advice = [
        "--zookeeper": "; name a broker with -b HOST:PORT",
        "--password": "; other users can read a command line, so put it in a file",
        "-X": "; put client settings in a file, and name it with --command-config",
    ]

    /// Parses the options of a command of `apus`.
    init(
        _ arguments: some Sequence<String>, known: [Option], endsAtOperand: Bool = false
    ) throws(UsageError) {
        try self.init(arguments, known: known, advice: Self.advice, endsAtOperand: endsAtOperand)
    }
}

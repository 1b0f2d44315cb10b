internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSchemas

/// `apus consume`: prints the records of topics, by itself or as a member of a group.
struct ConsumeCommand: ClusterCommand {
    static let help = """
        usage: apus consume TOPIC... [OPTION]...

        Prints the values of committed records, one per line, up to the topics' current
        end. It waits for open transactions, and fails after --timeout. TOPIC may be a
        glob pattern, which is matched once, at the start.

          -o, --from PLACE        earliest, latest, an offset, -N for the last N
                                  offsets of each partition, an age such as 15m, or a
                                  time such as 2024-05-01T10:30:00Z; default earliest,
                                  with --follow latest
          -p, --partition N       only this one; may be repeated
          -c, --max N             stops after N records
          --exactly N             waits for N records, and fails after --timeout
          --follow                waits for new records and partitions, and survives
                                  broker outages shorter than --timeout
          --by-time               merges the partitions by their records' timestamps
          --grep TEXT             only records with TEXT in key, value or a header
          --uncommitted           also records of open and aborted transactions
          --committed             the default; overrides a client file's isolation.level
          -G, --group NAME        reads as a member of a group, and commits what was
                                  printed. --from is for partitions without a committed
                                  offset, default earliest. SIGINT and SIGTERM let it
                                  leave; a second one ends it at once
          --share-group NAME      takes records from a share group, and accepts what
                                  was printed. Waits for more, as with --follow
          -K, --key-separator TEXT
                                  prints key, TEXT, value
          --null TEXT             stands for a null key or value; default NULL
          --details               prints partition, offset, time, key, value and
                                  headers
          -f, --format FORMAT     %t topic, %p partition, %o offset, %k key, %s value,
                                  %K and %S their sizes, %h headers, %T timestamp, %d
                                  date and time; \\n ends a line
          --decode                prints Avro, Protobuf and JSON Schema as JSON, with
                                  the schemas of a registry; --grep searches that JSON
          --wrapped-unions        with --decode: Avro's own JSON, which names each
                                  union's branch
          --registry URL          else as schema.registry.url in --command-config,
                                  SCHEMA_REGISTRY_URL or the profile says
          -t TOPIC, --from-beginning, -e
                                  as kcat and Kafka's console consumer take them

          $ apus consume orders --from -5 --details
          $ apus consume 'orders-*' --from 15m --by-time --grep alice
          $ apus consume orders --follow --format '%o:%s\\n'
          $ apus consume orders --decode --json

        """

    static let options: [Option] =
        [
            .topicOperand, Option("--from", "PLACE", or: ["-o", "--offset"]),
            Option("--from-beginning"),
            Option("--partition", "N", repeats: true, or: ["-p"]),
            Option("--max", "N", or: ["-c", "--max-messages"]),
            Option("--exactly", "N"), Option("--follow"), Option("-e"), Option("--committed"),
            Option("--uncommitted"), Option("--by-time"), Option("--grep", "TEXT"),
            Option("--group", "NAME", or: ["-G"]), Option("--share-group", "NAME"),
            Option("--details"),
            Option("--format", "FORMAT", or: ["-f"]),
            Option("--key-separator", "TEXT", or: ["-K"]), Option("--null", "TEXT"),
            Option("--decode"), Option("--wrapped-unions"),
        ] + RegistryOptions.known

    /// Whether a whole command line would.
    static func joinsGroup(_ arguments: [String]) -> Bool {
        let (word, rest) = Habits.command(in: arguments[...])
        guard word == "consume",
            let given = try? Options(rest, known: ClusterOptions.known + options)
        else { return false }
        return given.has("--group") || given.has("--share-group")
    }

    /// Names and patterns.
    private let topics: [String]
    private let start: RecordPlace
    /// Empty for all.
    private let partitions: [PartitionIndex]
    private let limit: Int?
    /// Whether it waits for `limit` records, and fails with fewer.
    private let needsLimit: Bool
    private let follows: Bool
    /// nil if no option says it.
    private let readsCommitted: Bool?
    private let mergesByTime: Bool
    private let sought: Bytes?
    private var printer: RecordPrinter
    /// nil without `--decode`.
    private var decoding: (registry: RegistryOptions, unions: UnionStyle)?
    /// Reads as a member of a group.
    private var membership: GroupRead?
    /// Reads as a member of a share group.
    private var sharing: ShareRead?

    init(_ options: Options) throws(UsageError) {
        try options.refuse("--group", with: "--partition", "--by-time", "--grep", "--exactly")
        try options.refuse(
            "--share-group", with: "--group", "--partition", "--by-time", "--grep", "-e")
        try options.refuse("--follow", with: "--by-time", "-e")
        try options.refuse("--exactly", with: "--by-time", "-e", "--max", "--follow")
        try options.refuse("--from", with: "--from-beginning")
        try options.refuse("--committed", with: "--uncommitted")
        topics = try options.operands("TOPIC")
        follows = options.has("--follow")
        // A group that has just begun passes over nothing.
        let skipsOld = follows && !options.has("--from-beginning") && !options.has("--group")
        start = try options.place("--from") ?? .query(skipsOld ? .latest : .earliest)
        partitions = try options.texts("--partition").map { text throws(UsageError) in
            guard let number = Int32(text), number >= 0 else {
                throw UsageError(reason: "--partition \(text): a non-negative number expected")
            }
            return PartitionIndex(number)
        }
        needsLimit = options.has("--exactly")
        limit = try options.number(needsLimit ? "--exactly" : "--max", in: 1...Int.max)
        readsCommitted =
            options.has("--committed") ? true : options.has("--uncommitted") ? false : nil
        mergesByTime = options.has("--by-time")
        sought = options.text("--grep").map { Bytes($0) }
        printer = try RecordPrinter(options)
        if options.has("--decode") {
            decoding = (
                try RegistryOptions(options), options.has("--wrapped-unions") ? .wrapped : .bare
            )
        } else if let option = ["--wrapped-unions", "--registry"].first(where: options.has) {
            throw UsageError(reason: "\(option) has no effect without --decode")
        }
        if let group = options.text("--share-group") {
            try Self.checkShareGroup(group, options)
            sharing = ShareRead(
                group: group, limit: limit, needsLimit: needsLimit, printer: printer)
        }
        guard let group = options.text("--group") else { return }
        if group.isEmpty { throw UsageError(reason: "--group: a name expected") }
        guard case .query(let query) = start else {
            throw UsageError(
                reason: "--from: a group begins at earliest, latest, or a time; apus group "
                    + "reset-offsets moves it elsewhere")
        }
        membership = GroupRead(
            group: group, start: query, limit: limit, follows: follows, printer: printer)
    }

    private static func checkShareGroup(_ group: String, _ options: Options) throws(UsageError) {
        if group.isEmpty { throw UsageError(reason: "--share-group: a name expected") }
        for (option, setting) in [
            ("--from", "share.auto.offset.reset=earliest"),
            ("--from-beginning", "share.auto.offset.reset=earliest"),
            ("--committed", "share.isolation.level=read_committed"),
            ("--uncommitted", "share.isolation.level=read_uncommitted"),
        ] where options.has(option) {
            throw UsageError(
                reason: "\(option): a share group has a setting for this; use apus config set "
                    + "--group NAME \(setting)")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        guard let (registry, unions) = decoding else { return try await read(session) }
        var command = self
        command.printer.decoder = try RecordDecoder(registry, unions: unions, session)
        command.membership?.printer = command.printer
        command.sharing?.printer = command.printer
        return try await command.read(session)
    }

    private func read(_ session: ClusterSession) async throws -> ExitCode {
        let topics = try await matchingTopics(session.cluster)
        let level = session.clientSettings["isolation.level"].flatMap { $0.isEmpty ? nil : $0 }
        if let sharing {
            if level != nil {
                session.note("isolation.level has no effect; set the group's share.isolation.level")
            }
            return try await sharing.run(topics.map(\.name), session)
        }
        let readsCommitted = try readsCommitted ?? level.map(Self.isCommitted) ?? true
        if let membership {
            return try await membership.run(topics, readsCommitted: readsCommitted, session)
        }
        let following: PartitionRead.Extent =
            partitions.isEmpty ? .followingTopics : .followingPartitions
        return try await PartitionRead.with(
            topics.flatMap(selectedPartitions), from: start,
            until: follows || needsLimit ? following : .end, readsCommitted: readsCommitted,
            session.admin
        ) { try await print(&$0, session) }
    }

    private static func isCommitted(_ level: String) throws -> Bool {
        switch level.lowercased() {
        case "read_committed": return true
        case "read_uncommitted": return false
        default:
            throw UsageError(
                reason: "isolation.level=\(level): read_committed or read_uncommitted expected")
        }
    }

    private func print(_ read: inout PartitionRead, _ session: ClusterSession) async throws
        -> ExitCode
    {
        read.mergesByTime = mergesByTime
        var shown = 0
        while session.output.isOpen, try await read.fetch(session) {
            while let (record, partition) = read.next() {
                let decoded = try await printer.decoder?.decode(record, of: partition)
                if let sought, !(decoded?.record ?? record).contains(sought) { continue }
                printer.write(record, decoded: decoded, of: partition, session.output)
                shown += 1
                if shown == limit { return .success }
            }
            // Whoever follows wants to see what there is.
            session.output.flush()
            if needsLimit, session.cluster.clock.monotonic() > session.deadline {
                throw ClientError.tooFew(shown, of: limit)
            }
        }
        return .success
    }

    /// Each once, in the order of their names.
    private func matchingTopics(_ cluster: Cluster) async throws -> [ClusterMetadata.Topic] {
        // No topic's name has one of these characters.
        let patterns = topics.filter { $0.contains { "*?[".contains($0) } }
        let known = try await cluster.describe(topics: patterns.isEmpty ? topics : nil)
        var names = Set(
            try topics.filter { !patterns.contains($0) }.map { try known.topic($0).name })
        for pattern in patterns {
            let found = known.topics.filter { !$0.isInternal && Glob.matches(pattern, $0.name) }
            if found.isEmpty {
                throw ClientError.invalid(
                    "no topic matches \(pattern); use a glob pattern, such as 'orders-*'")
            }
            names.formUnion(found.map(\.name))
        }
        return known.topics.filter { names.contains($0.name) }
    }

    private func selectedPartitions(of topic: ClusterMetadata.Topic) throws -> [TopicPartition] {
        let all = topic.partitionIDs
        let selected = partitions.map { TopicPartition(topic: topic.name, partition: $0) }
        if let missing = selected.first(where: { !all.contains($0) }) {
            throw ClientError.missing(.partition(missing))
        }
        return selected.isEmpty ? all : selected
    }
}

extension Record {
    /// Whether the key, the value or a header holds `text`.
    fileprivate func contains(_ text: Bytes) -> Bool {
        func isIn(_ bytes: Bytes?) -> Bool { bytes?.split(at: text) != nil }
        return isIn(key) || isIn(value) || headers.contains { isIn($0.key) || isIn($0.value) }
    }
}

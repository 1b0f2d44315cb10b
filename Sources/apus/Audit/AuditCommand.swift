internal import ApusArguments
internal import ApusAudit
internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// `apus audit`: prints the events of the audit topic.
struct AuditCommand: ClusterCommand {
    static let help = """
        usage: apus audit [OPTION]...

        Shows who has changed what, and who was refused, oldest first. It needs Describe
        on the cluster and Read on the topic __apus_audit.

          --topic TOPIC           only about this topic, or an ACL that covers it
          --group NAME            only about this group, or an ACL that covers it
          --user NAME             only what this user did, or tried
          --denied                only denied requests and failed logins
          --since TIME            an age such as 1d, or a time such as
                                  2024-05-01T10:30:00Z
          --follow                waits for new events

          $ apus audit --topic orders --since 1d
          $ apus audit --user alice --json

        """

    static let options = [
        Option("--topic", "TOPIC"), Option("--group", "NAME"), Option("--user", "NAME"),
        Option("--denied"),
        Option("--since", "TIME"), Option("--follow"),
    ]

    private let selection: AuditSelection
    private let start: RecordPlace
    private let follows: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        selection = AuditSelection(
            topic: options.text("--topic"), group: options.text("--group"),
            user: options.text("--user"),
            isDeniedOnly: options.has("--denied"))
        let since = try options.value(
            "--since", expecting: "an age such as 1d, or a time such as 2024-05-01T10:30:00Z"
        ) {
            text -> RecordPlace? in
            switch RecordPlace(text) {
            case .ago(let span)?: .ago(span)
            case .query(.time(let time))?: .query(.time(time))
            default: nil
            }
        }
        start = since ?? .query(.earliest)
        follows = options.has("--follow")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let partitions: [TopicPartition]
        do {
            partitions = try await session.cluster.describe(topics: [TopicName.audit]).topic(
                TopicName.audit
            ).partitionIDs
        } catch ClientError.missing {
            throw ClientError.invalid(
                "the cluster has no \(TopicName.audit). Apus creates it for the first event, unless "
                    + "audit.topic.enable=false")
        } catch let error as ClientError where error.code == .topicAuthorizationFailed {
            throw ClientError.invalid(
                "audit events need Describe on the cluster, and Read on the topic \(TopicName.audit)"
            )
        }
        return try await PartitionRead.with(
            partitions, from: start, until: follows ? .followingPartitions : .end,
            readsCommitted: false, session.admin
        ) { try await print(&$0, session) }
    }

    private func print(_ read: inout PartitionRead, _ session: ClusterSession) async throws
        -> ExitCode
    {
        var printer = AuditPrinter(session)
        while session.output.isOpen, try await read.fetch(session) {
            while let (record, _) = read.next() {
                guard let event = record.value.flatMap({ AuditEvent(line: $0) }) else {
                    session.note("the record at offset \(record.offset) is not an audit event")
                    continue
                }
                if let changes = selection.changes(of: event) {
                    printer.add(event, showing: changes)
                }
            }
            if follows { printer.flush() }
        }
        printer.flush()
        if printer.isEmpty { session.note("no event matches") }
        return .success
    }
}

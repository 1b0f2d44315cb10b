internal import ApusArguments
internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus standby`: a cluster that follows another, and can take over from it.
enum StandbyCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "standby",
            commands: [
                ("start", StandbyStart.self), ("status", StandbyStatus.self),
                ("promote", StandbyPromote.self),
            ])
    }
}

/// `apus standby start`.
struct StandbyStart: ClusterCommand {
    static let help = """
        usage: apus standby start --source HOST:PORT [--source-config FILE]
                                  [--topic TOPIC]... [--exclude-topic TOPIC]...
                                  [--set-aside]

        Makes this cluster a standby of another, which may be Apus or Kafka. Its brokers
        copy the topics with their offsets and settings, the groups' positions, ACLs and
        quotas. The copies can be read, and refuse writes. On a site that was the source
        before, only what is new is copied, and what only it has is set aside. Run it
        again to change the address, the login or the topics.

          --source HOST:PORT[,...]
                                  the source, as this cluster's brokers reach it
          --source-config FILE    a client properties file for the source; it is sent
                                  to the brokers, with the stores that it names
          -t, --topic TOPIC       a name or a pattern such as 'orders.*'; default all
          --exclude-topic TOPIC   the same, for topics to leave out
          --set-aside             also follows a source that is older than this
                                  cluster, or has lost records that it has

          $ apus standby start -b west:9092 --source east:9092

        """

    static let options = [
        Option("--source", "HOST:PORT[,HOST:PORT]..."), Option("--source-config", "FILE"),
        Option("--topic", "TOPIC", repeats: true, or: ["-t"]),
        Option("--exclude-topic", "TOPIC", repeats: true), Option("--set-aside"),
    ]

    private let given: Options

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        guard options.has("--source") || options.has("--source-config") else {
            throw UsageError(reason: "name the cluster to follow with --source HOST:PORT")
        }
        given = options
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var request = ManageStandbyRequest()
        request.link = try link(session.shell).encoded(version: 0)
        request.setsAside = given.has("--set-aside")
        let status = try await session.manageStandby(.start, request)
        if session.usesJSON {
            StandbyReport(status).write(session)
        } else {
            session.output.write(
                line:
                    "this cluster is a standby of \(status.servers); apus standby status shows how far it is"
            )
        }
        return .success
    }

    private func link(_ shell: Shell) throws(UsageError) -> StandbyRecord {
        let file = try ClientFile(given.text("--source-config"), shell)
        var link = StandbyRecord()
        (link.included, link.excluded) = (given.texts("--topic"), given.texts("--exclude-topic"))
        guard let servers = try given.servers("--source") ?? file.servers else {
            throw UsageError(reason: "name the cluster to follow with --source HOST:PORT")
        }
        link.servers = servers.description
        // This finds a wrong setting before any is sent.
        _ = try file.configuration(servers, timeout: nil)
        for (name, value) in file.settings.sorted(by: { $0.key < $1.key })
        where !value.isEmpty || name.hasPrefix("ssl.") {
            if name == "sasl.oauthbearer.token.endpoint.url", value.hasPrefix("file:") {
                throw UsageError(
                    reason: "\(name): brokers cannot renew a token in a file; name its issuer")
            }
            link.settings.append(.with { ($0.name, $0.value) = (name, value) })
            guard name.hasSuffix(".location"),
                let content = try? shell.files.readAll(value, limit: 1 << 20)
            else { continue }
            link.files.append(.with { ($0.path, $0.content) = (value, content) })
        }
        return link
    }
}

extension ClusterSession {
    func manageStandby(
        _ command: StandbyCommand, _ options: ManageStandbyRequest = ManageStandbyRequest()
    ) async throws -> ManageStandbyResponse {
        do { return try await admin.manageStandby(command, options) } catch let error as ClientError
            where error.isUnsupported
        {
            throw ClientError.invalid(
                "only Apus can be a standby; -b names the standby, not its source")
        }
    }
}

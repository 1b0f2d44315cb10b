internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus migrate check`: what stands in the way of replacing Kafka's nodes with Apus, or the reverse.
struct MigrateCheck: ClusterCommand {
    static var family: CommandFamily {
        CommandFamily(word: "migrate", commands: [("check", MigrateCheck.self)])
    }

    static let help = """
        usage: apus migrate check [server.properties]... [--back]

        Asks a running Kafka cluster, reads the files of its nodes as brokerd would, and
        lists what stands in the way of replacing the nodes with Apus. It changes
        nothing. The exit code is 1 if there is a blocker; notes do not count. Run it on
        each node's machine, where the key stores are, and with the node's KAFKA_OPTS.
        Only the topics and groups that this user may see are checked.

          --back                  checks the way from Apus back to Kafka instead

          $ apus migrate check /etc/kafka/server.properties -b kafka-1:9092

        """

    static let options = [Option("--back")]

    private let paths: [String]
    private let goesBack: Bool

    init(_ options: Options) throws(UsageError) {
        (paths, goesBack) = (options.operands, options.has("--back"))
        if goesBack { try options.expectNoOperands() }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let files = try paths.map { try NodeFile($0, session.shell) }
        var findings = files.flatMap(\.findings)
        let survey: MigrationSurvey
        do {
            survey = try await MigrationSurvey(
                session, goesBack: goesBack, search: DueRecordSearch(cluster: session.cluster).finds
            )
        } catch {
            write(findings, session)
            throw error
        }
        findings +=
            goesBack
            ? survey.findingsForKafka
            : survey.findingsForApus(withFilesOf: files.compactMap(\.node))
        write(findings, session)
        let blockers = findings.count { $0.severity == .blocker }
        if !session.usesJSON {
            let counts =
                "\(blockers.counted("blocker")), \((findings.count - blockers).counted("note"))"
            session.output.write(line: counts, blockers == 0 ? .green : .red)
        }
        return blockers == 0 ? .success : .failed
    }

    /// Blockers come first.
    private func write(_ findings: [MigrationFinding], _ session: ClusterSession) {
        let output = session.output
        for severity in [MigrationFinding.Severity.blocker, .note] {
            for finding in findings where finding.severity == severity {
                if session.usesJSON {
                    var object = JSONObject(output)
                    object.add("severity", severity.rawValue)
                    object.add("subject", finding.subject.rawValue)
                    object.add("problem", finding.problem)
                    object.add("action", finding.action)
                    object.end()
                } else {
                    let text = "\(severity.rawValue): \(finding.problem)"
                    output.write(line: text, severity == .blocker ? .red : nil)
                    output.write(line: "  \(finding.action)")
                }
            }
        }
    }
}

extension NodeFile {
    init(_ path: String, _ shell: Shell) throws(UsageError) {
        self.init(try shell.propertiesText(path), at: path, shell.javaOptions, shell.files)
    }
}

internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus quorum`: the controllers, which agree on the cluster's metadata.
enum QuorumCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "quorum",
            commands: [
                ("status", QuorumStatus.self), ("add", QuorumAdd.self),
                ("remove", QuorumRemove.self),
            ])
    }
}

/// `apus quorum status`.
struct QuorumStatus: ClusterCommand {
    static let help = """
        usage: apus quorum status

        Shows the quorum's leader, and the progress of each voter and observer.

          $ apus quorum status --json

        """

    static let options: [Option] = []

    init(_ options: Options) throws(UsageError) { try options.expectNoOperands() }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let quorum = try await session.admin.quorum()
        if session.usesJSON {
            writeJSON(quorum, session.output)
        } else {
            write(quorum, session.output)
        }
        return .success
    }

    private func write(_ quorum: QuorumDescription, _ output: Output) {
        output.write("leader \(quorum.leader)  epoch \(quorum.epoch)")
        output.write("  high watermark \(quorum.highWatermark)\n")
        var table = Table(
            ["NODE", "ROLE", "ADDRESS", "END", "LAG", "LAST FETCH", "CAUGHT UP", "DIRECTORY"],
            rightAligned: [0, 3, 4, 5, 6])
        func add(_ replica: QuorumDescription.Replica, _ role: String) {
            let ago = { (time: Int64?) in time.map { TimeSpan.text(milliseconds: $0) + " ago" } }
            // What the leader has, it need not fetch.
            let isLeader = role == "leader"
            table.add([
                "\(replica.id)", role, replica.address.text, replica.end.text, replica.lag.text,
                isLeader ? "-" : ago(replica.sinceFetch).text,
                isLeader ? "-" : ago(replica.sinceCaughtUp).text, replica.directory.text,
            ])
        }
        for voter in quorum.voters { add(voter, voter.id == quorum.leader ? "leader" : "voter") }
        for observer in quorum.observers { add(observer, "observer") }
        table.write(to: output)
    }

    private func writeJSON(_ quorum: QuorumDescription, _ output: Output) {
        let writeReplica = { (replica: QuorumDescription.Replica) in
            var entry = JSONObject(output)
            entry.add("node", Int64(replica.id.rawValue))
            entry.add("address", replica.address)
            entry.add("directory", replica.directory)
            entry.add("end", replica.end?.rawValue)
            entry.add("lag", replica.lag)
            entry.add("sinceFetchMs", replica.sinceFetch)
            entry.add("sinceCaughtUpMs", replica.sinceCaughtUp)
            entry.end(line: false)
        }
        var object = JSONObject(output)
        object.add("leader", Int64(quorum.leader.rawValue))
        object.add("epoch", Int64(quorum.epoch.rawValue))
        object.add("highWatermark", quorum.highWatermark.rawValue)
        object.add("voters", each: quorum.voters, writeReplica)
        object.add("observers", each: quorum.observers, writeReplica)
        object.end()
    }
}

extension QuorumDescription.Replica {
    /// nil where the cluster does not tell.
    fileprivate var directory: String? { directoryID == .zero ? nil : directoryID.description }
}

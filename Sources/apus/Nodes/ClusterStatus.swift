internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusClusterBackup
internal import ApusPrimitives

/// `apus cluster`: a cluster at a glance, and whether it is healthy.
struct ClusterStatus: ClusterCommand {
    static let help = """
        usage: apus cluster [OPTION]...

        Shows the brokers, their bytes on disk, and what is wrong. A cluster is healthy
        if its controllers have a leader and follow it, every broker is active and
        responds, every log directory works, all replicas are whole and in sync, and no
        share group is stalled. Otherwise the exit code is 1. A disk that is over 90%
        full is a warning, and so is a certificate near its end, an archive that is
        behind, a group beyond its partition's end, or an unfinished apus restore. Only
        what this user may see is checked.

          --wait-healthy          waits until it is healthy, up to --timeout
          --watch                 refreshes every two seconds

          $ apus cluster --wait-healthy --timeout 5m

        """

    static let options = [Option("--wait-healthy"), Option("--watch")]

    private let waits: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        waits = options.has("--wait-healthy")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        if waits { try await session.waitForCluster() }
        var health = try await ClusterHealth(session)
        while waits, !health.problems.isEmpty, await session.pauseForRetry() {
            // If the time runs out in the middle, the problems found last are the answer.
            health = (try? await ClusterHealth(session)) ?? health
        }
        if session.usesJSON {
            writeJSON(health, session.output)
        } else {
            write(health, session.output)
            warnings(health).forEach(session.note)
        }
        return health.problems.isEmpty ? .success : .failed
    }

    /// An unfinished restore is only a warning, so that a script can wait for health and then continue it.
    private func warnings(_ health: ClusterHealth) -> [String] {
        let markers = health.metadata.topics.map(\.name).filter { RestoreMarker($0) != nil }
        return health.warnings
            + markers.map {
                "a restore has not finished, so its topics may lack records, offsets and settings; if "
                    + "apus restore has stopped, run it again, or accept that with apus topic delete \($0)"
            }
    }

    private func write(_ health: ClusterHealth, _ output: Output) {
        output.write("cluster \(health.metadata.clusterID.text.printable)")
        output.write(
            "  topics \(health.metadata.topics.count)  partitions \(health.partitionCount)\n")
        var table = Table(["BROKER", "ADDRESS", "STATE", "SIZE", "FREE"], rightAligned: [0, 3, 4])
        for broker in health.brokers {
            let (size, free) = health.bytes(of: broker.id)
            table.add([
                "\(broker.id)", broker.address, broker.isFenced ? "fenced" : "active",
                Cell.bytes(size).shown(isHuman: true), Cell.bytes(free).shown(isHuman: true),
            ])
        }
        table.write(to: output)
        for sentence in health.balancer { output.write(line: "balancer: \(sentence)") }
        if health.problems.isEmpty {
            output.write(
                line: health.isChecked ? "healthy" : "healthy, as far as could be checked", .green)
        }
        for problem in health.problems { output.write(line: problem, .red) }
    }

    private func writeJSON(_ health: ClusterHealth, _ output: Output) {
        var object = JSONObject(output)
        object.add("cluster", health.metadata.clusterID)
        object.add("healthy", health.problems.isEmpty)
        object.add("topics", Int64(health.metadata.topics.count))
        object.add("partitions", Int64(health.partitionCount))
        object.add("brokers", each: health.brokers) { broker in
            let (size, free) = health.bytes(of: broker.id)
            var entry = JSONObject(output)
            entry.add("broker", Int64(broker.id.rawValue))
            entry.add("address", broker.address)
            entry.add("fenced", broker.isFenced)
            entry.add("bytes", size)
            entry.add("freeBytes", free)
            entry.end(line: false)
        }
        object.add("problems", each: health.problems) { output.writeJSON($0) }
        object.add("balancer", each: health.balancer) { output.writeJSON($0) }
        object.add("warnings", each: warnings(health)) { output.writeJSON($0) }
        object.end()
    }
}

internal import ApusClient
internal import ApusPrimitives

/// `apus partition reassignments`: partitions that are getting other replicas.
struct Reassignments: ClusterCommand {
    static let help = """
        usage: apus partition reassignments [TOPIC[:PARTITIONS]]...

        Shows which replicas are being moved.

          $ apus partition reassignments orders

        """

    static let options: [Option] = []

    private let selections: [PartitionSelection]

    init(_ options: Options) throws(UsageError) { selections = try options.partitionSelections() }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let known = try await session.cluster.describe(topics: nil, by: session.deadline)
        let meant = Set(try selections.partitions(in: known))
        let underWay = try await session.admin.reassignments().filter {
            meant.contains($0.partition)
        }
        let output = session.output
        if session.usesJSON {
            for one in underWay {
                var object = JSONObject(output)
                object.add(one.partition)
                object.add("replicas", each: one.replicas) { output.write(Int64($0.rawValue)) }
                object.add("adding", each: one.adding) { output.write(Int64($0.rawValue)) }
                object.add("removing", each: one.removing) { output.write(Int64($0.rawValue)) }
                object.end()
            }
            return .success
        }
        var table = Table(
            ["TOPIC", "PARTITION", "REPLICAS", "ADDING", "REMOVING"], rightAligned: [1])
        for one in underWay {
            table.add([
                one.partition.topic, "\(one.partition.partition)", one.replicas.list,
                one.adding.list, one.removing.list,
            ])
        }
        table.write(to: output)
        return .success
    }
}

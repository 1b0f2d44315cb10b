internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus partition reassignments`: partitions that are getting other replicas.
struct Reassignments: ClusterCommand {
    static let help = """
        usage: apus partition reassignments [TOPIC[:PARTITIONS]]...

        Shows which replicas are being moved, and how many bytes they have copied.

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
        let sizes = underWay.isEmpty ? nil : try await ReplicaSizes(session)
        let progress = underWay.map { sizes?.progress(of: $0.partition, on: $0.adding) }
        let output = session.output
        if session.usesJSON {
            for (one, bytes) in zip(underWay, progress) {
                var object = JSONObject(output)
                object.add(one.partition)
                object.add("replicas", each: one.replicas) { output.write(Int64($0.rawValue)) }
                object.add("adding", each: one.adding) { output.write(Int64($0.rawValue)) }
                object.add("removing", each: one.removing) { output.write(Int64($0.rawValue)) }
                object.add("copiedBytes", bytes?.copied)
                object.add("totalBytes", bytes?.total)
                object.end()
            }
            return .success
        }
        var table = Table(
            ["TOPIC", "PARTITION", "REPLICAS", "ADDING", "REMOVING", "COPIED", "TOTAL"],
            rightAligned: [1, 5, 6])
        for (one, bytes) in zip(underWay, progress) {
            table.add([
                one.partition.topic, "\(one.partition.partition)", one.replicas.list,
                one.adding.list, one.removing.list,
                Cell.bytes(bytes?.copied).shown(isHuman: true),
                Cell.bytes(bytes?.total).shown(isHuman: true),
            ])
        }
        table.write(to: output)
        return .success
    }
}

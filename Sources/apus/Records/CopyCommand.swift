internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// `apus copy`: appends the committed records of one topic to another, in any two clusters.
struct CopyCommand: ClusterCommand {
    static let help = """
        usage: apus copy TOPIC [TARGET] [OPTION]...

        Copies committed records with keys, headers and timestamps; offsets are new. A
        missing target is created with the source's partitions and settings, except
        those about replicas, tiered storage, formats and timestamps. Records keep
        their partition if both topics have equally many. Otherwise, or if the target
        has keys elsewhere, a key goes where the topics' writers put it.
        A new target has its cluster's default replication factor, and at least the
        source's retention. It first waits for open transactions, and fails after
        --timeout.

          --to HOST:PORT          the target's cluster; else the source's
          --to-config FILE        client settings for the target's cluster
          --from PLACE            as for consume; default earliest
          --follow                keeps copying new records, and adds the source's new
                                  partitions to a target that had equally many
          --append                copies even if the target already has records
          -z, --compression CODEC
                                  none, gzip, snappy, lz4 or zstd; default none
          --batch-size BYTES      a batch is sent at this size; default 262144

          $ apus copy orders orders-backup
          $ apus copy orders -b old-kafka:9092 --to localhost:9092 -z zstd

        """

    static let options =
        ProducerSettings.options + [
            Option("--to", "HOST:PORT"), Option("--to-config", "FILE"), Option("--from", "PLACE"),
            Option("--follow"), Option("--append"),
        ]

    /// Not given to a new topic: they fit the source's brokers only, or would refuse or replace old timestamps.
    private static let unfitSettings = [
        "min.insync.", "leader.", "follower.", "remote.", "local.", "message.timestamp.",
        "message.format.", retentionStart,
    ]
    /// Kafka refuses a topic with it.
    private static let retentionStart = "retention.start.timestamp"

    private let source: String
    private let target: String
    private let servers: BootstrapServers?
    private let file: String?
    private let timeout: Int64?
    private let start: RecordPlace
    private let follows: Bool
    private let appends: Bool
    private let producer: ProducerSettings

    init(_ options: Options) throws(UsageError) {
        guard let first = options.operands.first, options.operands.count <= 2 else {
            throw UsageError(reason: "TOPIC or TOPIC TARGET expected")
        }
        source = first
        target = options.operands.last ?? first
        servers = try options.servers("--to")
        file = options.text("--to-config")
        timeout = try options.timeSpan("--timeout")
        start = try options.place("--from") ?? .query(.earliest)
        follows = options.has("--follow")
        appends = options.has("--append")
        producer = try ProducerSettings(options)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        if servers == nil, file == nil {
            return try await copy(to: session.cluster, with: session.clientSettings, session)
        }
        // The source's login is not sent to the other cluster.
        let settings = try ClientFile(file, session.shell)
        guard let servers = servers ?? settings.servers else {
            throw UsageError(reason: "--to-config has no bootstrap.servers; add --to HOST:PORT")
        }
        return try await Cluster.with(settings.configuration(servers, timeout: timeout)) {
            try await copy(to: $0, with: settings.settings, session)
        }
    }

    /// - Parameter settings: the client's properties for the target's cluster.
    private func copy(
        to cluster: Cluster, with settings: [String: String], _ session: ClusterSession
    )
        async throws -> ExitCode
    {
        let partitioner = try Partitioner.chosen(in: settings)
        var producer = producer
        producer.partitioner = partitioner ?? .murmur2
        let known = try await session.cluster.describe(topics: [source])
        let partitions = try known.topic(source).partitionIDs
        let (count, isNew) = try await prepareTarget(in: cluster, like: known, session)
        let placement = try await CopyPlacement(
            from: (partitions, session.cluster), to: (target, count, cluster),
            readsKeys: partitioner == nil && (count != partitions.count || appends && !isNew))
        if !placement.keepsPartitions {
            let reason =
                count == partitions.count
                ? "keeps its keys in other partitions" : "has a different number of partitions"
            session.note("topic \"\(target)\" \(reason): records are placed by key")
        }
        session.restartTimeout()
        let writer = RecordWriter(cluster, producer)
        return try await PartitionRead.with(
            partitions, from: start, until: follows ? .followingTopics : .end, readsCommitted: true,
            session.admin
        ) { await copy(&$0, by: writer, placement, into: count, in: cluster, session) }
    }

    private func copy(
        _ read: inout PartitionRead, by writer: RecordWriter, _ placement: CopyPlacement,
        into partitionCount: Int, in cluster: Cluster, _ session: ClusterSession
    ) async -> ExitCode {
        var code = ExitCode.success
        var partitionCount = partitionCount
        do {
            // A copy cannot be continued, so it should not fail after it has begun.
            try await read.awaitTransactions(session)
            while writer.progress.failed == 0, try await read.fetch(session) {
                while let (record, partition) = read.next() {
                    if placement.keepsPartitions, partition.partition.rawValue >= partitionCount {
                        partitionCount = try await growTarget(in: cluster, for: partition, session)
                    }
                    let index =
                        placement.keepsPartitions
                        ? partition.partition : try placement.partition(of: record.key)
                    try await writer.enqueue(
                        ProducerRecord(
                            topic: target, key: record.key, value: record.value,
                            rawHeaders: Array(record.headers),
                            partition: index,
                            timestamp: record.timestamp.rawValue))
                }
            }
        } catch {
            code = session.say((error as? KafkaError)?.underlying ?? error)
        }
        let report = await writer.flush()
        write(report, session)
        return report.failures.sorted { $0.key < $1.key }.reduce(code) {
            $0.combined(with: session.say($1.value))
        }
    }

    /// Gives the target the partitions that the source has gained, and returns their total.
    private func growTarget(
        in cluster: Cluster, for partition: TopicPartition, _ session: ClusterSession
    ) async throws -> Int {
        // The broker that responds may not know the partition yet.
        let count = max(
            try await session.cluster.describe(topics: [source]).topic(source).partitions.count,
            Int(partition.partition.rawValue) + 1)
        do {
            try await Admin(cluster).setPartitions(of: target, to: Int32(clamping: count))
            session.note("topic \"\(target)\" now has \(count) partitions, like the source")
        } catch let error as ClientError where error.code == .invalidPartitions {
            // Somebody else may have added them.
            let found = try await cluster.describe(topics: [target]).topic(target)
            if found.partitions.count < count { throw error }
        }
        return count
    }

    /// Creates the target if it is missing. Returns how many partitions it has, and whether it is new.
    private func prepareTarget(
        in cluster: Cluster, like known: ClusterMetadata, _ session: ClusterSession
    ) async throws -> (count: Int, isNew: Bool) {
        let (admin, original) = (Admin(cluster), try known.topic(source))
        let existing: ClusterMetadata.Topic
        let there = try await cluster.describe(topics: [target])
        do { existing = try there.topic(target) } catch ClientError.missing {
            var topic = NewTopic(
                name: target, partitions: Int32(clamping: original.partitions.count))
            let settings = try await session.admin.settings(of: .topic(source))
            for setting in settings where setting.source == .own {
                guard let value = setting.value,
                    !Self.unfitSettings.contains(where: { setting.name.hasPrefix($0) })
                else { continue }
                topic.settings.append((setting.name, value))
            }
            _ = try await admin.create(topic)
            session.note("topic \"\(target)\" did not exist and was created")
            try await keepRetention(of: settings, in: cluster, session)
            return (original.partitions.count, true)
        }
        if there.clusterID?.exact == known.clusterID?.exact, existing.id == original.id,
            target == source
        {
            throw UsageError(
                reason:
                    "this would copy a topic into itself; name a TARGET, or another cluster with --to"
            )
        }
        let starts = try await RecordPlace.query(.earliest).offsets(
            of: existing.partitionIDs, admin)
        let ends = try await RecordPlace.query(.latest).offsets(of: existing.partitionIDs, admin)
        let gaps = appends ? [:] : try await admin.gaps(below: ends)
        for (id, end) in ends where !appends {
            if gaps[id, default: .none].count(from: starts[id] ?? .zero, to: end) > 0 {
                throw ClientError.invalid(
                    "topic \"\(target)\" already has records; add --append to copy after them")
            }
        }
        return (existing.partitions.count, false)
    }

    /// The source may have its retention from its brokers. The copies have old timestamps, so a shorter
    /// default in the target's cluster would delete them at once.
    private func keepRetention(
        of original: [Setting], in cluster: Cluster, _ session: ClusterSession
    ) async throws {
        var wanted = original.values { _ in true }
        do {
            let found = try await cluster.untilSettled {
                try await Admin(cluster).settings(of: .topic(target)).values { _ in true }
            }
            if let text = wanted[Self.retentionStart], let start = Int64(text), start >= 0 {
                let elapsed = cluster.clock.wall().rawValue - start
                if found[Self.retentionStart] != nil {
                    try await Admin(cluster).alter(
                        .topic(target), [.set(name: Self.retentionStart, value: text)])
                } else if elapsed < Int64(wanted["retention.ms"] ?? "") ?? -1 {
                    // Only that keeps the source's restored records there.
                    wanted["retention.ms"] = "-1"
                }
            }
            for name in ["cleanup.policy", "retention.bytes", "retention.ms"] {
                guard let value = wanted[name], let other = found[name],
                    Self.keepsMore(value, than: other)
                else { continue }
                try await Admin(cluster).alter(.topic(target), [.set(name: name, value: value)])
                session.note(
                    "topic \"\(target)\" gets \(name)=\(value), to keep what the source keeps")
            }
        } catch let error as ClientError where !error.isUnreachable {
            session.note("topic \"\(target)\" may keep fewer records than the source: \(error)")
        }
    }

    /// For two limits, of which a negative one is none, or for two cleanup policies.
    private static func keepsMore(_ value: String, than other: String) -> Bool {
        guard let limit = Int64(value), let otherLimit = Int64(other) else { return value != other }
        return otherLimit >= 0 && (limit < 0 || limit > otherLimit)
    }

    private func write(_ report: RecordWriter.Report, _ session: ClusterSession) {
        guard session.usesJSON else {
            let failed = report.failed > 0 ? ", \(report.failed) failed" : ""
            return session.output.write(
                "\(report.delivered.counted("record")) copied\(failed)\n")
        }
        var object = JSONObject(session.output)
        object.add("topic", target)
        object.add("copied", Int64(report.delivered))
        object.add("failed", Int64(report.failed))
        object.end()
    }
}

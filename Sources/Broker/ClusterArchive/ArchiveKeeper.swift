package import ApusArchive
internal import ApusMetadata
package import ApusNetworking
package import ApusObjectStorage
package import ApusPrimitives
package import ApusSettings
package import ApusWireProtocol

/// What the metrics show of a broker's keeper.
package struct KeeperCondition: Sendable {
    /// It is false in a drill, which never archives.
    package var isHalted = false
    package var isRestoring = false
    /// Why catalogs or sweeps fail.
    package var problem: String?
    /// How long ago the newest catalog was last up to date. It is 0 on all brokers but the keeper.
    package var catalogLagMilliseconds: Int64 = 0
}

/// A broker's part in keeping the cluster's folder: the keeper's rounds, the operator's commands, and what
/// the health check is told. Callable from any thread.
package final class ArchiveKeeper: Sendable {
    private final class Parts {
        var commands: ArchiveCommands?
    }

    /// Records are late when they have waited this long beyond the upload interval, in milliseconds.
    private static let longestGrace: Int64 = 60_000

    private let context: KeeperContext
    private let currentSettings: @Sendable () -> ArchiveConfiguration
    private let scope: Scope
    private let parts: LoopBound<Parts>
    private let rounds = Guarded<(problem: String?, catalogTime: MonotonicTime?)>((nil, nil))

    /// - Parameter currentSettings: some of them change while the broker runs.
    package init(
        _ currentSettings: @escaping @Sendable () -> ArchiveConfiguration, cluster: any KeptCluster,
        store: any ObjectStore,
        reader: ArchiveReader, loop: any EventLoop, world: World
    ) {
        context = KeeperContext(cluster: cluster, store: store, reader: reader, world: world)
        self.currentSettings = currentSettings
        scope = Scope(on: loop)
        parts = LoopBound(Parts(), on: loop)
    }

    package func start() {
        scope.execute { [self] in
            KeeperDriver(context, currentSettings, in: scope) { [self] problem, time in
                rounds.withLock { $0 = (problem, time) }
            }
            .tick()
        }
    }

    /// Requests that are under way get no response.
    package func stop() {
        scope.execute { [self] in
            scope.end()
            parts.value.commands = nil
        }
    }

    package func manage(
        _ request: ManageArchiveRequest,
        _ answer: @escaping @Sendable (ManageArchiveResponse) -> Void
    ) {
        guard let command = ArchiveCommand(rawValue: request.command) else {
            return answer(
                .init(Refusal(.invalidRequest, "\(request.command) is not a known command.")))
        }
        if command == .describe { return answer(description) }
        scope.execute { [self] in
            let commands = parts.value.commands ?? ArchiveCommands(context, in: scope)
            parts.value.commands = commands
            commands.perform(command, request, answer)
        }
    }

    package var condition: KeeperCondition {
        let (folder, now) = (context.cluster.image.archiveFolder, context.world.clock.monotonic())
        let (problem, time) = rounds.withLock { $0 }
        return KeeperCondition(
            isHalted: folder?.state == .halted && folder?.isDrill == false,
            isRestoring: folder?.state == .restoring, problem: problem,
            catalogLagMilliseconds: time.map { max(now.milliseconds(since: $0), 0) } ?? 0)
    }

    package var troubles: [BrokerTrouble] {
        guard let folder = context.cluster.image.archiveFolder else { return [] }
        let condition = condition
        var found: [BrokerTrouble] = []
        if condition.isHalted { found.append(BrokerTrouble(.archiveHalted, folder.name)) }
        if condition.isRestoring { found.append(BrokerTrouble(.restoreUnfinished, folder.name)) }
        let backlog = context.cluster.backlog
        let waited = backlog.partitions.map { milliseconds(since: $0.since) }.max() ?? 0
        if let reason = backlog.problem ?? condition.problem {
            found.append(BrokerTrouble(.archiveFails, reason, waited / 1000))
        }
        let settings = currentSettings()
        let interval = settings.intervalMilliseconds
        if !folder.isDrill,
            waited > interval
                + min(max(interval, 2 * settings.appendIntervalMilliseconds), Self.longestGrace)
        {
            let bytes = backlog.partitions.reduce(0) { $0 + $1.bytes }
            found.append(BrokerTrouble(.archiveLags, "\(bytes)", waited / 1000))
        }
        return found
    }

    private var description: ManageArchiveResponse {
        let (image, backlog) = (context.cluster.image, context.cluster.backlog)
        let waiting = Dictionary(backlog.partitions.map { ($0.id, $0) }) { first, _ in first }
        var response = context.response
        response.warnings = [backlog.problem, condition.problem].compactMap { $0 }
        for topic in image.topicsByName where topic.archive != nil {
            var result = ManageArchiveResponse.Topic()
            result.name = topic.name
            for partition in topic.partitions where partition.leader == context.cluster.node {
                var part = ManageArchiveResponse.Partition(partition.index, of: topic)
                let own = waiting[TopicPartition(topic: topic.name, partition: partition.index)]
                (part.waitingBytes, part.waitingMs) = (
                    own?.bytes ?? 0, milliseconds(since: own?.since)
                )
                result.partitions.append(part)
            }
            if !result.partitions.isEmpty { response.topics.append(result) }
        }
        return response
    }

    private func milliseconds(since time: Timestamp?) -> Int64 {
        time.map { max(context.world.clock.wall().rawValue - max($0.rawValue, 0), 0) } ?? 0
    }
}

internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Finds what is wrong with this broker, for the health check. DescribeLogDirs carries it.
struct TroubleReport: Sendable {
    /// The most partitions of one kind.
    private static let limit = 1000
    private static let certificateWarningSeconds: Int64 = 14 * 86_400

    let storage: Storage
    let liveness: Liveness
    let groups: GroupCoordinator
    var archive: (any ArchiveAdministration)?
    var standby: (any StandbyAdministration)?
    /// When the certificate of each listener expires.
    let certificateEnds: @Sendable () -> [(listener: String, end: Timestamp)]

    /// Blocks.
    func troubles(_ view: ClusterView) -> [BrokerTrouble] {
        liveness.troubles + directoryTroubles + replicaTroubles(view) + certificateTroubles
            + groups.stalls + (archive?.troubles ?? []) + (standby?.troubles ?? [])
    }

    private var directoryTroubles: [BrokerTrouble] {
        var found: [BrokerTrouble] = []
        for directory in storage.directories where !directory.isOffline {
            let path = directory.path
            if directory.refusesWrites { found.append(BrokerTrouble(.refusedWrites, path)) }
            if directory.failsReads { found.append(BrokerTrouble(.failedReads, path)) }
            found += directory.keptJournals.map {
                BrokerTrouble($0.reason == .damaged ? .damagedJournal : .droppedJournal, $0.path)
            }
            found += directory.strayLogs.map {
                BrokerTrouble(.strayLog, $0.path, Int64($0.byteCount))
            }
            found += directory.roomShortages.prefix(Self.limit).map {
                BrokerTrouble(.repairLacksRoom, "\(path)/\($0.partition)", Int64($0.byteCount))
            }
            do throws(FileError) {
                if try storage.world.files.attributes(path + "/meta.properties") == nil {
                    found.append(BrokerTrouble(.vanishedDirectory, path))
                }
            } catch {
                if !directory.failsReads { found.append(BrokerTrouble(.failedReads, path)) }
            }
        }
        guard storage.missesDirectory else { return found }
        return found + storage.newDirectories.map { BrokerTrouble(.newDirectory, $0) }
    }

    private func replicaTroubles(_ view: ClusterView) -> [BrokerTrouble] {
        var incomplete: [TopicPartition] = []
        var lost = liveness.losses { try? view.replica($0.topic, $0.partition.rawValue) }
        for (id, loss) in storage.directories.flatMap(\.losses) {
            guard let count = view.image.partition(id)?.replicas.count else { continue }
            if count > 1, loss.needsRefill { incomplete.append(id) }
            if count == 1, loss.isCertain || loss.isInterrupted { lost.append(id) }
        }
        let underMinimum = view.image.topicsByName.flatMap { topic in
            view.ledPartitions(of: topic.name).compactMap {
                $0?.isUnderMinimum == true ? $0?.id : nil
            }
        }
        return troubles(.incompleteReplica, incomplete) + troubles(.lostRecords, lost)
            + troubles(.underMinimum, underMinimum) + refusedLogs(view)
    }

    /// Replicas that have no log, because creating it would replace other files. One for each topic.
    private func refusedLogs(_ view: ClusterView) -> [BrokerTrouble] {
        var refused: [(topic: String, error: LogError)] = []
        for (id, problem) in view.replicas.problems.sorted(by: { $0.key < $1.key })
        where id.topic != refused.last?.topic {
            guard case .log(let error) = problem else { continue }
            switch error {
            case .differsOnlyInCase, .unusableDirectory: refused.append((id.topic, error))
            default: break
            }
        }
        return refused.prefix(Self.limit).map { BrokerTrouble(.refusedLog, "\($0.error)") }
    }

    private func troubles(_ kind: BrokerTrouble.Kind, _ ids: [TopicPartition]) -> [BrokerTrouble] {
        ids.sorted().prefix(Self.limit).map {
            BrokerTrouble(kind, $0.topic, Int64($0.partition.rawValue))
        }
    }

    private var certificateTroubles: [BrokerTrouble] {
        let now = storage.world.clock.wall().rawValue / 1000
        return certificateEnds().compactMap { listener, end in
            let left = end.rawValue / 1000 - now
            return left < Self.certificateWarningSeconds
                ? BrokerTrouble(.expiringCertificate, listener, left) : nil
        }
    }
}

/// The writers and probes of one tiered topic. A restored cluster and a topic that is created again get new ones.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class ArchiveClients: @unchecked Sendable {
    let ledger: ArchiveLedger
    private(set) var writers: [ArchiveWriter] = []
    private(set) var probes: [ArchiveProbe] = []

    /// Starts them.
    init(_ ledger: ArchiveLedger, deletes: Bool, in scene: ClusterScene, seed: UInt64) {
        self.ledger = ledger
        var random = SeededRandom(seed: seed)
        let topic = SimulatedTopic(
            ledger.name, partitions: ledger.partitions.count, judge: scene.judge)
        for index in ledger.partitions.indices {
            for kind in 0..<2 + random.below(2) {
                writers.append(
                    ArchiveWriter(
                        "writer-\(random.below(1 << 30))", of: topic, partition: index,
                        isTransactional: kind > 0,
                        ledger, in: scene, seed: random.next()))
            }
            probes.append(
                ArchiveProbe(
                    of: topic, partition: index, deletes: deletes, ledger, in: scene,
                    seed: random.next()))
        }
        scene.onLoop { [writers, probes] in
            for writer in writers { writer.start() }
            for probe in probes { probe.start() }
        }
    }

    /// Whether a transaction has outlasted the audit. Catalogs take no new offsets of groups until it ends.
    var hasOpenTransaction: Bool { probes.contains(where: \.hasOpenTransaction) }

    func stop() {
        for writer in writers { writer.stop() }
        for probe in probes { probe.stop() }
    }
}

internal import ApusClusterArchive
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What has to happen once the faults have ended.
extension ArchiveSeed {
    /// Returns the number of archived batches.
    func audit() throws(Violation) -> Int {
        guard let clients else { return 0 }
        let ledger = clients.ledger
        try heal(clients)
        try loseBucket(clients)
        for writer in clients.writers { writer.finish() }
        try scene.within(Self.healing, "the writers finish") {
            clients.writers.allSatisfy(\.isFinished)
        }
        for probe in clients.probes { probe.audit() }
        try scene.eventually(within: Self.healing) {
            clients.probes.first { !$0.hasReadAll }?.standing
        }
        clients.stop()
        try scene.eventually(within: Self.healing) {
            ledger.partitions.indices.lazy.compactMap { self.unrest(of: $0, ledger) }.first
        }
        ledger.runDeferredChecks()
        try scene.requireLegalGaps { _ in isLossy }
        try waitForRest(ledger)
        return ledger.partitions.reduce(0) { $0 + $1.log.batches.count }
    }

    private func heal(_ clients: ArchiveClients) throws(Violation) {
        isHealed = true
        (weather.percent, weather.outages) = (0, [:])
        for node in scene.nodes {
            node.repair()
            // A single node that started while its clock was behind doubts the correction for hours.
            let mayDoubtClock = scene.nodes.count == 1 && check.hasClockJumped && !node.isDown
            if node.needsRestart || mayDoubtClock { node.kill() }
        }
        try scene.heal(within: Self.healing)
        for writer in clients.writers { writer.isSteady = true }
        try scene.eventually(within: Self.healing) {
            for node in scene.nodes where node.isDown { node.start() }
            let topics = scene.nodes.image?.topics.values.flatMap(\.partitions) ?? []
            let isWhole = topics.allSatisfy {
                $0.isr.count == $0.replicas.count && !$0.isBeingReassigned
            }
            return isWhole && scene.nodes.allSatisfy(\.isUp) ? nil : "all replicas are in sync"
        }
        try requireProgress(of: clients, within: Self.healing, "every writer gets on")
    }

    /// The bucket is silent for longer than the writers get.
    private func loseBucket(_ clients: ArchiveClients) throws(Violation) {
        for node in scene.nodes { weather.outages[node.host] = .silent }
        let leaders = scene.nodes.image?.topic(clients.ledger.id)?.partitions.map(\.leaderEpoch)
        let before = clients.writers.map(\.acknowledgedCount)
        var isDone: Bool {
            zip(clients.writers, before).allSatisfy { $0.acknowledgedCount > $1 + 1 }
        }
        try scene.drive(until: scene.agenda.now.adding(milliseconds: BucketLink.timeout - 500)) {
            isDone
        }
        // A late election may choose a leader that needs the bucket.
        let isSame =
            leaders == scene.nodes.image?.topic(clients.ledger.id)?.partitions.map(\.leaderEpoch)
        scene.judge.require(
            isDone || scene.judge.excuse(.lateElection, if: !isSame), "writers wait for the bucket")
        weather.outages = [:]
    }

    private func requireProgress(of clients: ArchiveClients, within limit: Int64, _ what: String)
        throws(Violation)
    {
        let before = clients.writers.map(\.acknowledgedCount)
        try scene.within(limit, what) {
            zip(clients.writers, before).allSatisfy { $0.acknowledgedCount > $1 }
        }
    }

    /// Why the partition's uploads and eviction are not done.
    private func unrest(of index: Int, _ ledger: ArchiveLedger) -> String? {
        let (name, partition) = ("\(ledger.name)-\(index)", ledger.partitions[index])
        let replicas = scene.nodes.image?.topic(ledger.id)?.partitions[index].replicas ?? []
        guard let head = partition.head else { return "\(name) gets a head" }
        for node in scene.nodes where replicas.contains(BrokerID(Int32(node.id))) {
            let local = StoredLog(of: name, on: node.content)
            if let end = local.batches.last?.end, end > head.nextOffset.rawValue {
                return
                    "the uploads of \(name) catch up with offset \(end) on node \(node.id), from \(head.text)"
            }
            for batch in local.batches where batch.end > head.start.rawValue {
                if partition.log.batch(at: batch.start)?.stored == batch { continue }
                return
                    "node \(node.id) gives up \(batch.text) of \(name), which are not the archive's"
            }
            // The clock's jump may have put a marker's timestamp hours ahead.
            if local.content.count > 3 * segmentBytes, !check.hasClockJumped {
                return
                    "node \(node.id) evicts \(name), of which it has \(local.content.count) bytes"
            }
        }
        return nil
    }

    /// Until the garbage is gone, the last catalog is up to date, and nothing is written for two seconds.
    private func waitForRest(_ ledger: ArchiveLedger) throws(Violation) {
        // A restore may have left offsets that stand in for later ones.
        let offsets = try committedOffsets().merging(committedOffsets(metadata: "")) { $1 }
        var quiet = (writes: -1, since: scene.agenda.now)
        try scene.eventually(within: Self.healing) {
            if quiet.writes != check.writtenKeys.count {
                quiet = (check.writtenKeys.count, scene.agenda.now)
            }
            guard scene.agenda.now.milliseconds(since: quiet.since) >= 2000,
                let image = scene.nodes.image
            else {
                return "an idle cluster stops uploading"
            }
            if let key = check.garbage(in: image, dropped: dropped) {
                return "the garbage \(key) is deleted"
            }
            if !image.droppedArchives.isEmpty { return "dropped archives are forgotten" }
            let last = check.catalogs[image.archiveFolder?.name ?? ""]?.last?.catalog
            let kept = (last?.groups.first?.offsets ?? []).map {
                (Int($0.partition.rawValue), $0.offset.rawValue)
            }
            let heads = try? last?.image().topic(ledger.id)?.archive
            let isCurrent = heads == image.topic(ledger.id)?.archive && kept.count == offsets.count
            let mayLag = clients?.hasOpenTransaction == true
            return isCurrent
                && kept.allSatisfy { offsets[$0] == $1 || mayLag && $1 < offsets[$0] ?? 0 }
                ? nil : "the last catalog is up to date"
        }
    }
}

internal import ApusArchive
internal import ApusClusterArchive
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat

/// Each accident begins when the newest catalog has all that is written.
extension StoryRun {
    func undergo(_ story: OperatorStory) throws(Violation) {
        switch story {
        case .oldDisks:
            try putBackDisks(of: scene.nodes)
            try attend()
        case .oldDisk:
            try putBackDisks(of: [scene.nodes[seed.random.below(scene.nodes.count)]])
            try attend()
        case .deletedTopics:
            try putBackDisks(of: scene.nodes)
            try deleteTopics()
            try attend(beginningWith: [.restore(folder: try person.folder())])
        case .mistake: try deleteByMistake()
        case .drill: try holdDrill()
        case .forgottenRetention:
            for node in scene.nodes {
                try node.removeSetting("log.retention.ms", among: scene.nodes.map(\.host))
            }
            try loseCluster()
        case .job: try loseClusterOfJob()
        case .deletedBucket, .emptiedBucket: try loseBucket(isDeleted: story == .deletedBucket)
        case .repair(let object, let harm):
            try prepare(object)
            try finishEviction()
            try inflict(harm, on: object)
            noteAccident()
            try scene.pass(milliseconds: Int64(seed.random.below(2000)))
            try attend(beginningWith: [.verify(topic: nil)])
        case .restore(let object, let harm):
            try prepare(object)
            try inflict(harm, on: object)
            try loseCluster()
            try attend(beginningWith: [.verify(topic: nil)])
        }
    }

    private func noteAccident() {
        person.forget()
        ledger.countCopies(in: folder)
    }

    private func attend(beginningWith first: [Advice] = []) throws(Violation) {
        if seed.random.chance(4) { seed.killSoon() }
        try person.attend(beginningWith: first)
    }

    // MARK: Disks

    /// The cluster goes on after the backups, in half of the runs until it has swept what they refer to.
    func putBackDisks(of nodes: [SimulatedNode]) throws(Violation) {
        let backups = nodes.map { $0.backUp() }
        try write(4)
        if seed.random.chance(2) { try passDelays() }
        guard nodes.count < scene.nodes.count else {
            try replaceDisks(with: backups)
            return try person.waitForAdvice(.resume)
        }
        for (node, backup) in zip(nodes, backups) { node.replaceDisk(with: backup) }
        noteAccident()
        try seed.startNodes()
    }

    private func replaceDisks(with disks: [DiskState]) throws(Violation) {
        scene.replaceDisks(with: disks)
        noteAccident()
        // The last calls of the lost cluster arrive, and even a stale listing shows them.
        try scene.pass(milliseconds: BucketLink.slowness.upperBound + SimulatedBucket.longestLag)
        try seed.startNodes()
    }

    private func loseCluster() throws(Violation) {
        try replaceDisks(with: seed.newDisks())
        try attend(beginningWith: [.restore(folder: folder)])
    }

    private func loseClusterOfJob() throws(Violation) {
        let job = StoryJob(
            client: client, input: ledger.logs[Self.evicting], output: ledger.logs[Self.keeping],
            isTransactional: seed.random.chance(2))
        let settled = try job.step()
        try waitForCatalog("has the job's position") { catalog in
            catalog.groups.first { $0.id == StoryJob.id }?.offsets.first?.offset.rawValue == settled
        }
        let interval = "remote.storage.interval.ms"
        try person.set(interval, to: "900000")
        for _ in 0..<2 { try job.step() }
        try scene.pass(milliseconds: 2000)
        try loseCluster()
        try person.set(interval, to: nil)
        try job.requireNoSkippedInput()
        try require(try job.position() >= settled, "the job repeats work whose output is restored")
    }

    /// The other cluster runs on the same machines. It has to read all, and must leave the bucket as it is.
    private func holdDrill() throws(Violation) {
        let own = scene.nodes.map { $0.backUp() }
        try replaceDisks(with: seed.newDisks())
        let written = check.writtenKeys
        try person.restore(folder, isDrill: true)
        try scene.pass(milliseconds: 3000)
        for log in ledger.logs { try client.readAll(log, heard: []) }
        let added = check.writtenKeys.subtracting(written).sorted()
        try require(added.isEmpty, "a drill writes \(added)")
        try replaceDisks(with: own)
    }

    // MARK: Topics

    /// Afterwards their archives wait for the sweep, which is the danger to the restore.
    private func deleteTopics() throws(Violation) {
        let archive = ledger.logs[Self.evicting].head(in: scene.nodes.image)?.archive ?? .zero
        try person.deleteTopics()
        try require(
            scene.nodes.image?.droppedArchives[archive] != nil, "the archive is not dropped")
    }

    /// The delete delay is longer meanwhile, as it takes a person some time.
    private func deleteByMistake() throws(Violation) {
        let delay = "remote.storage.delete.delay.ms"
        try person.set(delay, to: "3600000")
        try write(1)
        // A catalog is listed with the time of its last upload, and a duplicate may still be on its way.
        try scene.pass(milliseconds: BucketLink.slowness.upperBound + SimulatedBucket.longestLag)
        let time = scene.agenda.clock.wall()
        try deleteTopics()
        try waitForCatalog("lacks the topics") { $0.topics.isEmpty }
        let catalog = try person.catalog(before: time, in: folder)
        try attend(beginningWith: [.restore(folder: folder, catalog: catalog)])
        try person.set(delay, to: nil)
    }

    // MARK: The bucket

    /// An eviction that is under way cannot know of an accident. It may be waiting for a slow call to the bucket.
    func finishEviction() throws(Violation) {
        let mishaps = exchange(&seed.weather.percent, with: 0)
        try scene.pass(milliseconds: BucketLink.slowness.upperBound + 1500)
        seed.weather.percent = mishaps
    }

    /// Without a write, no upload fails before the eviction is due.
    private func loseBucket(isDeleted: Bool) throws(Violation) {
        try finishEviction()
        for key in check.bucket.keys(under: "") { check.lose(key) }
        check.bucket.exists = !isDeleted
        noteAccident()
        let log = ledger.logs[Self.keeping]
        if seed.random.chance(2) {
            ledger.acknowledged(try client.write(1, to: log), in: Self.keeping)
            try scene.pass(milliseconds: 1500)
        }
        try person.set("local.retention.bytes", to: "1", of: log.topic)
        try scene.pass(milliseconds: 2500)
        if isDeleted { try person.waitForAdvice() }
        try attend()
        try attend(beginningWith: [.verify(topic: nil)])
    }

    /// The keys to choose from, for each archive or for the folder.
    private func candidates(_ object: OperatorStory.Object) -> [[String]] {
        let (keys, catalogs) = (ArchiveKeys(folder: folder), check.soundCatalogs(in: folder))
        guard let newest = catalogs.last, let image = try? newest.catalog.image() else {
            return [[]]
        }
        switch object {
        case .identity: return [[keys.identity]]
        // No sweep may be deleting the one before it.
        case .catalog: return [catalogs.count > 1 && check.isFresh(newest) ? [newest.key] : []]
        case .piece, .manifest, .page:
            return ledger.logs.prefix(2).map { log in
                let prefix = keys.prefix(archive: log.head(in: image)?.archive ?? .zero)
                return (newest.needed ?? []).sorted().filter {
                    $0.hasPrefix(prefix) && $0.hasSuffix(".\(object)")
                }
            }
        }
    }

    /// Writes until there is such an object.
    private func prepare(_ object: OperatorStory.Object) throws(Violation) {
        // The catalog before the newest must know the topics too.
        if object == .catalog { try write(1) }
        try seed.persist("there is a \(object) to harm") { () throws(Violation) in
            if candidates(object).allSatisfy({ !$0.isEmpty }) { return true }
            try write(object == .page ? 8 : 1)
            return candidates(object).allSatisfy { !$0.isEmpty }
        }
    }

    /// Harms one such object of each topic.
    func inflict(_ harm: OperatorStory.Harm, on object: OperatorStory.Object)
        throws(Violation)
    {
        let newest = check.soundCatalogs(in: folder).suffix(1).map(\.key)
        for keys in object == .catalog ? [newest] : candidates(object) {
            try require(!keys.isEmpty, "there is no \(object) to harm")
            let key = keys[seed.random.below(keys.count)]
            scene.trace?(.info, "\(key) is \(harm)")
            switch harm {
            case .lost: check.lose(key)
            case .damaged: check.damage(key, bit: seed.random.below(1 << 30))
            }
        }
    }
}

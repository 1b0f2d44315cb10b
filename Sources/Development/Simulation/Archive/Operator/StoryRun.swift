internal import ApusArchive
internal import ApusClusterArchive
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Plays an `OperatorStory` on the cluster of an `ArchiveSeed`, whose faults have ended. Until the operator is
/// done, the bucket keeps its usual mishaps, and a node may be killed.
///
/// Phases: two topics get a history, of which one evicts and one keeps all on its disks; the accident happens,
/// and the operator attends to it (`StoryRun+Accidents.swift`); both topics are written again, and evict;
/// all delays of deletion pass; everything is read.
///
/// It requires:
/// - every record with a sound copy is read, and every loss has been reported (`CopyLedger`);
/// - uploads and catalogs go on after the accident;
/// - a consumer gets past what is lost, and the cluster stops complaining.
final class StoryRun {
    unowned let seed: ArchiveSeed
    let person: ArchiveOperator
    let ledger: CopyLedger
    let client: StoryClient
    /// The name of the cluster's folder, as of the last catalog that was awaited.
    private(set) var folder = ""

    /// The first two of the ledger's logs.
    static let (evicting, keeping) = (0, 1)

    var scene: ClusterScene { seed.scene }
    var check: BucketLedger { seed.check }

    init(on seed: ArchiveSeed) {
        self.seed = seed
        (person, client) = (ArchiveOperator(of: seed), StoryClient(seed: seed))
        ledger = CopyLedger(seed.check, in: seed.scene)
        person.whenRestored = { [ledger] in ledger.restored(by: $0) }
    }

    /// - Parameter history: the logs that the cluster has already.
    func play(_ story: OperatorStory, after history: [CopyLedger.Log]) throws(Violation) {
        scene.trace?(.info, "story: \(story)")
        try begin(after: history)
        try undergo(story)
        seed.weather.percent = 0
        try write(1)
        try person.set("local.retention.bytes", to: "1", of: ledger.logs[Self.keeping].topic)
        try passDelays()
        for log in ledger.logs { try client.readAll(log, heard: person.heard) }
        var left: [String] = []
        try seed.persist("the cluster stops saying \(left)") {
            () throws(Violation) in
            left = try person.complaints()
            return left.isEmpty
        }
    }

    /// Creates the two topics, and gives them a history.
    func begin(after history: [CopyLedger.Log]) throws(Violation) {
        ledger.logs =
            [try create("evicting", localBytes: 1), try create("keeping", localBytes: -2)] + history
        try write(4)
    }

    private func create(_ name: String, localBytes: Int) throws(Violation) -> CopyLedger.Log {
        let settings = [
            ("internal.segment.bytes", "\(seed.segmentBytes)"), ("remote.storage.enable", "true"),
            ("local.retention.bytes", "\(localBytes)"),
        ]
        let request = CreateTopicsRequest(
            name, partitions: 1, replicas: seed.replicationFactor, configuration: settings)
        try seed.insist(on: request, version: 5) { _ in scene.nodes.image?.topic(named: name) != nil
        }
        return CopyLedger.Log(topic: name, index: 0)
    }

    /// Writes so many batches to both topics, and waits until the newest catalog has them.
    func write(_ count: Int) throws(Violation) {
        for place in [Self.evicting, Self.keeping] {
            ledger.acknowledged(try client.write(count, to: ledger.logs[place]), in: place)
        }
        try waitForCatalog("has all that is written") { catalog in
            let image = try? catalog.image()
            return ledger.logs.prefix(2).allSatisfy {
                $0.head(in: image)?.end.rawValue ?? 0 >= $0.end
            }
        }
    }

    func waitForCatalog(_ what: String, _ isRight: (Catalog) -> Bool) throws(Violation) {
        try scene.eventually(within: ArchiveSeed.healing) {
            folder = scene.nodes.image?.archiveFolder?.name ?? ""
            let newest = check.soundCatalogs(in: folder).last
            return newest.map { isRight($0.catalog) } == true ? nil : "the newest catalog \(what)"
        }
    }

    /// Waits until a sweep has begun from the newest catalog, and gives it and retention time to finish.
    func passDelays() throws(Violation) {
        try scene.eventually(within: ArchiveSeed.healing) {
            let catalogs = check.bucket.keys(under: ArchiveKeys(folder: folder).catalogs)
            return catalogs.count == 1 ? nil : "a sweep leaves one of the catalogs \(catalogs)"
        }
        try scene.pass(milliseconds: 1500)
    }
}

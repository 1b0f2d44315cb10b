internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
internal import ApusWireProtocol

/// Holds a catalog against the bucket and this cluster's settings, and changes nothing. On the scope's loop.
///
/// 1. Each partition's objects are checked.
/// 2. Where some are lost, it finds out which offsets the other objects cannot make up for.
/// 3. If the groups may be ahead of what comes back, it looks for offsets that are not.
final class RestoreCheck {
    /// A partition that has lost objects.
    struct Damage {
        let key: TopicIDPartition
        let topic: String
        let findings: ArchiveFindings
        var lost: [Range<Offset>] = []

        var name: String { "\(topic)-\(key.index)" }
        /// No leader can start without the manifest and the last piece.
        var needsRepair: Bool {
            findings.losses.last?.offsets.upperBound == findings.archive.head.end
        }
    }

    /// The most damaged partitions that get a sentence each.
    private static let damageShown = 100

    let source: RestoreSource
    private(set) var damaged: [Damage] = []
    /// What the check is doing, for an operator who waits.
    private(set) var progress = ""
    private let keepsOffsets: Bool
    private let context: KeeperContext
    private let scope: Scope
    private let fail: (Refusal) -> Void
    private let safeguards: RestorePlan.Safeguards
    /// What the groups are rewound to, and the sentence that says so.
    private var rewind: (groups: [Catalog.Group]?, sentence: String)?

    init(
        _ source: RestoreSource, _ request: ManageArchiveRequest, _ context: KeeperContext,
        _ scope: Scope, fail: @escaping (Refusal) -> Void
    ) {
        (self.source, self.context, self.scope, self.fail) = (source, context, scope, fail)
        keepsOffsets = request.keepsOffsets
        safeguards = source.plan.safeguards(
            under: context.cluster.settings.layers,
            now: context.cluster.now.stamp,
            keepsExpired: request.keepsExpired)
    }

    func run(then done: @escaping () -> Void) {
        let archives = source.plan.image.archivedPartitions(in: source.folder)
        var left = archives.count
        scope.forEach(archives) { [self] one, finish in
            progress = "checking the bucket, with \(left) partitions left"
            let checked = scope.completion(failing: finish) { [self] (findings: ArchiveFindings) in
                left -= 1
                if !findings.losses.isEmpty {
                    damaged.append(Damage(key: one.key, topic: one.topic, findings: findings))
                }
                finish(nil)
            }
            ArchiveCheck(one.archive).run(context.reader, then: checked)
        } then: { [self] refusal in
            if let refusal { return fail(refusal) }
            damaged.sort { ($0.topic.exact, $0.key.index) < ($1.topic.exact, $1.key.index) }
            findLostOffsets(then: done)
        }
    }

    private func findLostOffsets(then done: @escaping () -> Void) {
        scope.forEach(Array(damaged.indices), width: 2) { [self] place, finish in
            progress = "looking for the records of \(damaged[place].name)"
            let planned = scope.completion(failing: finish) { [self] (lost: [Range<Offset>]) in
                damaged[place].lost = lost
                finish(nil)
            }
            repair(of: damaged[place]).plan(then: planned)
        } then: { [self] refusal in
            if let refusal { fail(refusal) } else { placeGroups(then: done) }
        }
    }

    func repair(of damage: Damage) -> ArchiveRepair {
        var repair = ArchiveRepair(
            damage.findings, log: nil, topic: damage.topic, ArchiveUploads(context.reader))
        repair.isWanted = { [scope] in scope.isOpen }
        return repair
    }

    // MARK: Groups

    private var firstLost: [TopicIDPartition: Offset] {
        let pairs = damaged.compactMap { one in one.lost.first.map { (one.key, $0.lowerBound) } }
        return Dictionary(pairs) { first, _ in first }
    }

    private func placeGroups(then done: @escaping () -> Void) {
        let catalog = source.plan.catalog
        let isCovered = catalog.coversGroups
        if catalog.groups.isEmpty || (isCovered && firstLost.isEmpty) { return done() }
        let reason =
            isCovered
            ? "what groups wrote may be among the lost records"
            : "an earlier release wrote the catalog, so its groups may be ahead of what they wrote"
        if keepsOffsets {
            rewind = (nil, "\(reason); they keep their offsets, so jobs may skip input")
            return done()
        }
        let rest = "and repeat their work, unless you add --keep-offsets"
        rewind = ([], "\(reason); they are rewound to the start of their partitions \(rest)")
        guard isCovered else { return done() }
        findEarlier(among: Array(source.earlier.suffix(CatalogStore.searchLimit))) { [self] found in
            if let (name, groups) = found {
                rewind = (
                    groups, "\(reason); they are rewound to their offsets in \(name.note) \(rest)"
                )
            }
            done()
        }
    }

    /// The newest catalog from before the lost records.
    private func findEarlier(
        among candidates: [ListedCatalog],
        _ done: @escaping ((CatalogName, [Catalog.Group])?) -> Void
    ) {
        let received = scope.completion(failing: fail) { [self] (result: CatalogStore.Newest) in
            guard let (listed, plan) = result.found else { return done(nil) }
            if plan.coversGroups(below: firstLost) {
                return done((listed.name, plan.catalog.groups))
            }
            findEarlier(among: candidates.filter { $0.name < listed.name }, done)
        }
        context.catalogs(of: source.folder).readNewest(of: candidates, received)
    }

    // MARK: The result

    /// What the restore changes or cannot bring back because of this check, a sentence each.
    var warnings: [String] {
        var sentences = source.warnings + damaged.prefix(Self.damageShown).map(sentence)
        let others = damaged.dropFirst(Self.damageShown).map(\.name)
        if !others.isEmpty { sentences.append("these have lost objects too: \(others.shortList)") }
        return sentences + safeguards.sentences + (rewind.map { [$0.sentence] } ?? [])
    }

    private func sentence(_ damage: Damage) -> String {
        let causes = damage.findings.losses.map { "\($0)" }.shortList
        let ranges = damage.lost.map { "\($0.lowerBound) to \($0.upperBound.advanced(by: -1))" }
        let outcome =
            ranges.isEmpty
            ? "a restore rebuilds that from the other objects, and no record is lost"
            : "offsets \(ranges.shortList) are lost and consumers pass them, unless the objects are "
                + "put back before the restore"
        let drill = damage.needsRepair ? "so the partition stays empty" : "so reads fail there"
        return "\(damage.name): \(causes); \(outcome)"
            + (source.isDrill ? "; a drill repairs nothing, \(drill)" : "")
    }

    func response(in context: KeeperContext) -> ManageArchiveResponse {
        var response = context.response
        (response.folder, response.state) = (source.folder, "\(ArchiveFolder.State.restoring)")
        (response.catalogNumber, response.isDrill) = (source.number, source.isDrill)
        response.catalogTimeMs = source.catalog.written.rawValue
        response.topics = source.plan.topics
        response.groupCount = Int32(clamping: source.plan.catalog.groups.count)
        response.warnings = warnings + source.plan.losses(in: context.cluster.image)
        response.lostRanges = damaged.flatMap { damage in
            damage.lost.messages { (range: inout ManageArchiveResponse.LostRange, offsets) in
                (range.topic, range.partition) = (damage.topic, damage.key.index.rawValue)
                (range.startOffset, range.endOffset) = (
                    offsets.lowerBound.rawValue, offsets.upperBound.rawValue
                )
            }
        }
        return response
    }

    /// Makes the plan that is carried out, in the background.
    ///
    /// - Parameter heads: of the damaged partitions.
    func amend(
        heads: [TopicIDPartition: ArchiveHead], _ done: @escaping ArchiveCompletion<RestorePlan>
    ) {
        let catalogs = context.catalogs(of: source.folder)
        let (plan, key) = (source.plan, catalogs.keys.catalog(source.catalog.name))
        catalogs.inBackground(
            { [safeguards, earlier = rewind?.groups] in
                Result { try plan.amended(safeguards, heads: heads, rewindingTo: earlier) }
                    .mapError { .damaged(key: key, reason: "\($0)") }
            }, done)
    }
}

/// A partition whose archive has records.
struct ArchivedPartition {
    let key: TopicIDPartition
    let topic: String
    let archive: PartitionArchive
}

extension MetadataImage {
    func archivedPartitions(in folder: String) -> [ArchivedPartition] {
        topicsByName.flatMap { topic in
            topic.partitions.compactMap { partition -> ArchivedPartition? in
                guard let head = topic.archive?.head(of: partition.index), !head.isEmpty else {
                    return nil
                }
                return ArchivedPartition(
                    key: TopicIDPartition(topic.id, partition.index), topic: topic.name,
                    archive: PartitionArchive(
                        ArchiveKeys(folder: folder), partition: partition.index, head: head))
            }
        }
    }
}

internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Has an empty cluster take over a folder. On the scope's loop.
///
/// 1. The controller records the folder as *restoring*, with a catalog number far ahead.
/// 2. Archives that have lost objects are repaired as far as the other objects allow.
/// 3. The source is written under that number, with what its check has changed. That halts the old cluster, if it
///    still runs.
/// 4. The controller restores the metadata. Leaders install their archives, and no records are copied.
/// 5. The groups get their offsets, and open transactions are aborted.
/// 6. The folder becomes *active*, and the keeper takes over.
///
/// Every step may be repeated, so a run that has failed or whose broker has died is simply run again.
/// No topic exists before step 3 is done, so a later run can never mix two catalogs.
///
/// Invariant: a drill writes nothing. It keeps the source's name, leaves out steps 2 and 3, and ends *halted*.
final class Restore {
    /// How long one request is repeated, and the delay between two attempts, in milliseconds.
    private static let (patience, pause): (Int64, Int64) = (60_000, 100)

    private let context: KeeperContext
    private let scope: Scope
    private let check: RestoreCheck
    private let done: (Refusal?) -> Void
    /// What the run is doing, for an operator who waits.
    private(set) var progress = "taking over the folder"

    init(
        _ check: RestoreCheck, _ context: KeeperContext, _ scope: Scope,
        done: @escaping (Refusal?) -> Void
    ) {
        self.check = check
        self.context = context
        self.scope = scope
        self.done = done
    }

    private var source: RestoreSource { check.source }
    private var deadline: MonotonicTime { scope.loop.now.adding(milliseconds: Self.patience) }

    func run() {
        let own = context.cluster.image.archiveFolder
        if let own, own.state == .restoring, own.catalog == source.catalog.name,
            own.isDrill == source.isDrill
        {
            return prepare(own) { [self] in restore($0.metadata[...], of: $0, own) }
        }
        let known = own?.catalogNumber ?? 0
        let ahead = CatalogName(
            number: max(source.lastNumber, known) + ListedCatalog.takeoverGap,
            token: .random(context.world.random))
        let name = source.isDrill ? source.catalog.name : ahead
        var request = ArchiveFolder(name: source.folder, identity: source.identity)
            .request(.beginRestore, catalog: name)
        (request.identity, request.knownCatalog) = (source.identity, known)
        (request.note, request.isDrill) = (source.catalog.name.note, source.isDrill)
        request.nextProducerId = source.plan.catalog.nextProducerID.rawValue
        alter(request) { [self] in
            wait(for: { $0.catalog == name && $0.state == .restoring }, until: deadline) {
                [self] in takeOver($0)
            }
        }
    }

    private func takeOver(_ folder: ArchiveFolder) {
        guard folder.isDrill == source.isDrill else {
            let reason = "The controller's release knows no drills. Discard this cluster's disks."
            return done(Refusal(.unsupportedVersion, reason))
        }
        prepare(folder) { [self] plan in
            let goOn: () -> Void = { [self] in restore(plan.metadata[...], of: plan, folder) }
            if folder.isDrill { return goOn() }
            context.catalogs(of: folder.name)
                .write(plan.catalog, as: folder.catalog, scope.completion(failing: done) { goOn() })
        }
    }

    /// Makes up for lost objects, and gives the plan with their heads.
    private func prepare(_ folder: ArchiveFolder, then next: @escaping (RestorePlan) -> Void) {
        precondition(folder.state == .restoring, "the folder is written before it is taken over")
        var heads: [TopicIDPartition: ArchiveHead] = [:]
        let repairAll: () -> Void = { [self] in
            scope.forEach(check.damaged, width: 1) { [self] damage, finish in
                repair(damage, in: folder, finish) { heads[damage.key] = $0 }
            } then: { [self] refusal in
                if let refusal { return done(refusal) }
                check.amend(heads: heads, scope.completion(failing: done, next))
            }
        }
        guard source.writesIdentity else { return repairAll() }
        precondition(folder.isWritable, "a drill writes to the bucket")
        ArchiveKeys(folder: folder.name).writeIdentity(
            folder.identity, to: context.store,
            then: scope.completion(failing: done) { repairAll() })
    }

    private func repair(
        _ damage: RestoreCheck.Damage, in folder: ArchiveFolder,
        _ finish: @escaping (Refusal?) -> Void,
        note: @escaping (ArchiveHead?) -> Void
    ) {
        let head = damage.findings.archive.head
        guard folder.isWritable else {
            if damage.needsRepair { note(head.trimming(ArchiveTrim(start: head.end))) }
            return finish(nil)
        }
        progress = "repairing the archive of \(damage.name)"
        var repair = check.repair(of: damage)
        // Only what the plan has named is given up.
        if let first = damage.lost.first, let last = damage.lost.last {
            repair.skipped = first.lowerBound..<last.upperBound
        }
        let repaired = scope.completion(failing: finish) { (head: ArchiveHead?) in
            note(head)
            finish(nil)
        }
        repair.run(then: repaired)
    }

    private func restore(_ rest: ArraySlice<[Bytes]>, of plan: RestorePlan, _ folder: ArchiveFolder)
    {
        guard let records = rest.first else {
            let tasks = plan.commits + plan.aborts(below: folder.restoredProducerIds)
            return perform(tasks[...], folder, until: deadline)
        }
        progress = "restoring the metadata, with \(rest.count) steps left"
        var request = folder.request(.restoreRecords)
        request.records = records.messages { $0.value = $1 }
        alter(request) { [self] in restore(rest.dropFirst(), of: plan, folder) }
    }

    private func perform(
        _ rest: ArraySlice<KeeperTaskRequest>, _ folder: ArchiveFolder, until limit: MonotonicTime
    ) {
        guard let task = rest.first else {
            return alter(folder.request(.finishRestore)) { [self] in
                wait(for: { $0.state != .restoring }, until: deadline) { [self] _ in done(nil) }
            }
        }
        let subject =
            task.group.map { "the coordinator of group \($0)" }
            ?? "the leader of \(task.topic)-\(task.partition)"
        progress = "waiting for \(subject), with \(rest.count) steps left"
        let received = scope.callback { [self] (response: KeeperTaskResponse) in
            let code = ErrorCode(rawValue: response.errorCode) ?? .unknownServerError
            if code == .noError { return perform(rest.dropFirst(), folder, until: deadline) }
            guard scope.loop.now < limit else {
                return done(
                    Refusal(
                        .invalidRequest,
                        "The restore has stopped: \(subject) reports \(code). Run it again."))
            }
            scope.schedule(after: Self.pause) { [self] in perform(rest, folder, until: limit) }
        }
        context.cluster.send(task, received)
    }

    private func alter(_ request: AlterArchiveFolderRequest, then next: @escaping () -> Void) {
        context.cluster.alter(
            request, scope.callback { [self] in if $0 == nil { next() } else { done($0) } })
    }

    /// Until this broker's metadata has what the controller has committed.
    private func wait(
        for isThere: @escaping (ArchiveFolder) -> Bool, until limit: MonotonicTime,
        then next: @escaping (ArchiveFolder) -> Void
    ) {
        if let folder = context.cluster.image.archiveFolder, isThere(folder) { return next(folder) }
        guard scope.loop.now < limit else {
            return done(
                Refusal(.invalidUpdateVersion, "The state of the archive has changed meanwhile."))
        }
        scope.schedule(after: Self.pause) { [self] in wait(for: isThere, until: limit, then: next) }
    }
}

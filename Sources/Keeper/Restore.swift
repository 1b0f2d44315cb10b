internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Has an empty cluster take over a folder. On the scope's loop.
///
/// 1. The controller records the folder as *restoring*, with a catalog number far ahead.
/// 2. The source is written under that number. That halts the old cluster, if it still runs.
/// 3. The controller restores the metadata. Leaders install their archives, and no records are copied.
/// 4. The groups get their offsets, and open transactions are aborted.
/// 5. The folder becomes *active*, and the keeper takes over.
///
/// Every step may be repeated, so a run that has failed or whose broker has died is simply run again.
/// No topic exists before step 2 is done, so a later run can never mix two catalogs.
final class Restore {
    /// How long one request is repeated, and the delay between two attempts, in milliseconds.
    private static let (patience, pause): (Int64, Int64) = (60_000, 100)

    private let context: KeeperContext
    private let scope: Scope
    private let source: RestoreSource
    private let done: (Refusal?) -> Void
    /// What the run is doing, for an operator who waits.
    private(set) var progress = "taking over the folder"

    init(
        _ source: RestoreSource, _ context: KeeperContext, _ scope: Scope,
        done: @escaping (Refusal?) -> Void
    ) {
        self.source = source
        self.context = context
        self.scope = scope
        self.done = done
    }

    private var deadline: MonotonicTime { scope.loop.now.adding(milliseconds: Self.patience) }

    func run() {
        let own = context.cluster.image.archiveFolder
        if let own, own.state == .restoring, own.catalog == source.catalog.name {
            return restore(source.plan.metadata[...], own)
        }
        let known = own?.catalogNumber ?? 0
        let name = CatalogName(
            number: max(source.lastNumber, known) + ListedCatalog.takeoverGap,
            token: .random(context.world.random))
        var request = ArchiveFolder(name: source.folder, identity: source.identity)
            .request(.beginRestore, catalog: name)
        (request.identity, request.knownCatalog) = (source.identity, known)
        request.note = source.catalog.name.note
        request.nextProducerId = source.plan.catalog.nextProducerID.rawValue
        alter(request) { [self] in
            let written = scope.callback { [self] (result: Result<Void, ArchiveError>) in
                if case .failure(let error) = result { return done(Refusal(error)) }
                wait(for: { $0.catalog == name }, until: deadline) { [self] in
                    restore(source.plan.metadata[...], $0)
                }
            }
            context.catalogs(of: source.folder).write(source.plan.catalog, as: name, written)
        }
    }

    private func restore(_ rest: ArraySlice<[Bytes]>, _ folder: ArchiveFolder) {
        guard let records = rest.first else {
            let tasks = source.plan.commits + source.plan.aborts(below: folder.restoredProducerIds)
            return perform(tasks[...], folder, until: deadline)
        }
        progress = "restoring the metadata, with \(rest.count) steps left"
        var request = folder.request(.restoreRecords)
        request.records = records.messages { $0.value = $1 }
        alter(request) { [self] in restore(rest.dropFirst(), folder) }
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

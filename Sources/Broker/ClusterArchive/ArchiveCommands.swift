internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusWireProtocol

/// Carries out `apus archive resume` and `restore`. On the scope's loop.
///
/// A command may take longer than a request may wait. It then goes on, and the same request waits for it again.
/// A broker runs at most one command of each kind, and a different request of that kind has to wait.
final class ArchiveCommands {
    typealias Answer = (ManageArchiveResponse) -> Void

    private final class Run {
        let request: ManageArchiveRequest
        var waiting: [Int: Answer] = [:]
        var progress: () -> String = { "reading the catalog" }
        /// Of a command that ended while nobody waited.
        var outcome: ManageArchiveResponse?

        init(_ request: ManageArchiveRequest) { self.request = request }
    }

    /// How long a request may wait, and how long an outcome waits for its request, in milliseconds.
    private static let (longestWait, outcomeLife): (Int32, Int64) = (60_000, 10_000)

    private let context: KeeperContext
    private let scope: Scope
    private var runs: [ArchiveCommand: Run] = [:]
    private var lastWaiter = 0

    init(_ context: KeeperContext, in scope: Scope) {
        self.context = context
        self.scope = scope
    }

    func perform(
        _ command: ArchiveCommand, _ request: ManageArchiveRequest, _ answer: @escaping Answer
    ) {
        let timeout = Int64(min(max(request.timeoutMs, 0), Self.longestWait))
        if let ended = runs[command], let outcome = ended.outcome {
            runs[command] = nil
            if ended.request.asksTheSame(as: request) { return answer(outcome) }
        }
        let isNew = runs[command] == nil
        let run = runs[command] ?? Run(request)
        guard run.request.asksTheSame(as: request) else {
            let busy = Refusal(.requestTimedOut, "waiting for the same command with other options")
            return scope.schedule(after: timeout) { answer(.init(busy)) }
        }
        lastWaiter += 1
        let number = lastWaiter
        (runs[command], run.waiting[number]) = (run, answer)
        if command == .restore || request.isPolling {
            scope.schedule(after: timeout) {
                run.waiting.removeValue(forKey: number)?(
                    .init(Refusal(.requestTimedOut, run.progress())))
            }
        }
        if isNew { begin(command, run) { [self] in finish(command, run, with: $0) } }
    }

    private func finish(_ command: ArchiveCommand, _ run: Run, with response: ManageArchiveResponse)
    {
        let answers = exchange(&run.waiting, with: [:]).sorted { $0.key < $1.key }
        for (_, answer) in answers { answer(response) }
        guard answers.isEmpty else {
            runs[command] = nil
            return
        }
        run.outcome = response
        scope.schedule(after: Self.outcomeLife) { [self] in
            if runs[command] === run { runs[command] = nil }
        }
    }

    private func begin(_ command: ArchiveCommand, _ run: Run, _ done: @escaping Answer) {
        let request = run.request
        switch command {
        case .describe: done(context.response)
        case .resume:
            run.progress = { "comparing this cluster's records with the bucket's" }
            Resume(context, scope, done: done).run(discardsOther: request.discardsOther)
        case .listCatalogs:
            RestoreSearch(request, context, scope) { done(.init($0)) }.list {
                [self] folder, catalogs in
                var response = context.response
                response.folder = folder
                response.catalogs = catalogs.messages {
                    ($0.number, $0.timeMs) = ($1.name.number, $1.written.rawValue)
                }
                done(response)
            }
        case .planRestore: check(run, done) { [self] in done($0.response(in: context)) }
        case .restore: check(run, done) { [self] in restore($0, run, done) }
        }
    }

    // MARK: Restoring

    /// Finds and checks the catalog. If there is nothing to restore, it calls `done` instead of `next`.
    private func check(
        _ run: Run, _ done: @escaping Answer, then next: @escaping (RestoreCheck) -> Void
    ) {
        let (request, image) = (run.request, context.cluster.image)
        let names = image.topicIDs.names.filter { !TopicName.isInternal($0) }
        if isRestored(as: request) { return done(context.response) }
        guard names.isEmpty || image.archiveFolder?.state == .restoring else {
            let reason =
                "A restore needs a cluster without topics, and this one has \(Array(names).shortList). "
                + "Start brokers on empty log directories, keep clients away, and restore there."
            return done(.init(Refusal(.topicAlreadyExists, reason), advice: .restoreOnEmptyDisks))
        }
        let fail: (Refusal) -> Void = { done(.init($0)) }
        RestoreSearch(request, context, scope, fail: fail).run { [self] source in
            let surplus = source.plan.surplusRights(in: context.cluster.image)
            guard surplus.isEmpty else {
                let reason =
                    "This cluster has rights that the catalog lacks: \(surplus.shortList). Remove "
                    + "them with apus acl remove and apus quota unset, and restore again."
                return fail(Refusal(.invalidRequest, reason))
            }
            let check = RestoreCheck(source, request, context, scope, fail: fail)
            run.progress = { [weak check] in check?.progress ?? "" }
            check.run { next(check) }
        }
    }

    private func restore(_ check: RestoreCheck, _ run: Run, _ done: @escaping Answer) {
        let (source, plan) = (check.source, check.response(in: context))
        let name = "\(source.catalog.name.note) of folder \(source.folder)"
        context.world.log(.info, "restoring the cluster from \(name)")
        for sentence in check.warnings { context.world.log(.warn, "restore: \(sentence)") }
        let restore = Restore(check, context, scope) { [self] failure in
            if let failure {
                context.world.log(.warn, "the restore has failed: \(failure.message)")
                return done(.init(failure))
            }
            context.world.log(.info, "the cluster is restored")
            var response = context.response
            (response.warnings, response.lostRanges) = (plan.warnings, plan.lostRanges)
            done(response)
        }
        run.progress = { [weak restore] in restore?.progress ?? "" }
        restore.run()
    }

    /// Whether the cluster has its topics from a finished restore like this one, and nothing has halted it since.
    private func isRestored(as request: ManageArchiveRequest) -> Bool {
        guard let folder = context.cluster.image.archiveFolder, folder.restoredProducerIds > 0,
            folder.isDrill == request.isDrill, folder.state == (folder.isDrill ? .halted : .active)
        else { return false }
        return (request.folder == nil || request.folder?.exact == folder.name.exact)
            && (request.catalogNumber < 0 || request.catalogNumber == folder.notedCatalog)
    }
}

extension ManageArchiveRequest {
    fileprivate func asksTheSame(as other: Self) -> Bool {
        folder?.exact == other.folder?.exact && catalogNumber == other.catalogNumber
            && [isDrill, keepsExpired, keepsOffsets, discardsOther] == [
                other.isDrill, other.keepsExpired, other.keepsOffsets, other.discardsOther,
            ]
    }
}

extension KeeperContext {
    /// A response that describes the folder.
    var response: ManageArchiveResponse {
        let folder = cluster.image.archiveFolder
        var response = ManageArchiveResponse()
        (response.location, response.folder) = (store.location, folder?.name ?? "")
        response.isDrill = folder?.isDrill == true
        response.state = folder.map { "\($0.state)" } ?? "unused"
        if response.isDrill, folder?.state == .halted { response.state = "drill" }
        response.catalogNumber = folder?.catalogNumber ?? 0
        return response
    }
}

extension ManageArchiveResponse {
    init(_ refusal: Refusal) { self.init(refusal, advice: .nothing) }

    init(_ refusal: Refusal, advice: ArchiveAdvice) {
        self.init()
        (errorCode, errorMessage) = (refusal.code.rawValue, refusal.message)
        self.advice = advice.rawValue
    }
}

internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusWireProtocol

/// Carries out `apus archive resume` and `restore`. On the scope's loop.
///
/// At most one restore runs on a broker. A request for another one waits for it.
final class ArchiveCommands {
    typealias Answer = (ManageArchiveResponse) -> Void

    private static let longestWait: Int32 = 60_000

    private let context: KeeperContext
    private let scope: Scope
    /// Those who wait for the restore; nil while none runs.
    private var waiting: [Int: Answer]?
    private var lastWaiter = 0
    private var restore: Restore?
    /// Of a restore that ended while nobody waited.
    private var unheardFailure: Refusal?

    init(_ context: KeeperContext, in scope: Scope) {
        self.context = context
        self.scope = scope
    }

    /// Takes the folder back with a number that is ahead of every listed one, which halts the other cluster.
    func resume(_ answer: @escaping Answer) {
        guard let folder = context.cluster.image.archiveFolder, folder.state == .halted else {
            return answer(context.response)
        }
        let listed = scope.callback { [self] (result: Result<[ListedCatalog], ArchiveError>) in
            switch result {
            case .failure(let error): answer(.init(Refusal(error)))
            case .success(let catalogs):
                let last = max(catalogs.last?.name.number ?? 0, folder.catalogNumber)
                let name = CatalogName(
                    number: last + ListedCatalog.takeoverGap, token: .random(context.world.random))
                var response = context.response
                response.catalogNumber = name.number
                let altered = scope.callback { [response] (refusal: Refusal?) in
                    answer(refusal.map(ManageArchiveResponse.init) ?? response)
                }
                context.cluster.alter(folder.request(.resume, catalog: name), altered)
            }
        }
        context.catalogs(of: folder.name).list(listed)
    }

    func planRestore(of folder: String?, _ answer: @escaping Answer) {
        unheardFailure = nil
        if isRestored(folder) { return answer(context.response) }
        search(folder) { [self] result in
            switch result {
            case .failure(let refusal): answer(.init(refusal))
            case .success(let source):
                var response = context.response
                (response.folder, response.state) = (
                    source.folder, "\(ArchiveFolder.State.restoring)"
                )
                response.catalogNumber = source.catalog.name.number
                response.catalogTimeMs = source.catalog.written.rawValue
                response.topics = source.plan.topics
                response.groupCount = Int32(clamping: source.plan.catalog.groups.count)
                response.warnings = source.warnings + source.plan.losses(in: context.cluster.image)
                answer(response)
            }
        }
    }

    func restore(_ request: ManageArchiveRequest, _ answer: @escaping Answer) {
        let isRunning = waiting != nil
        if !isRunning, isRestored(request.folder) { return answer(context.response) }
        if let failure = unheardFailure.take() { return answer(.init(failure)) }
        lastWaiter += 1
        let number = lastWaiter
        waiting = (waiting ?? [:]).merging([number: answer]) { $1 }
        scope.schedule(after: Int64(min(max(request.timeoutMs, 0), Self.longestWait))) { [self] in
            let progress = restore?.progress ?? "reading the catalog"
            waiting?.removeValue(forKey: number)?(.init(Refusal(.requestTimedOut, progress)))
        }
        if isRunning { return }
        search(request.folder) { [self] result in
            switch result {
            case .failure(let refusal): finishRestore(refusal)
            case .success(let source):
                let name = "\(source.catalog.name.note) of folder \(source.folder)"
                context.world.log(.info, "restoring the cluster from \(name)")
                restore = Restore(source, context, scope) { [weak self] in self?.finishRestore($0) }
                restore?.run()
            }
        }
    }

    private func finishRestore(_ failure: Refusal?) {
        let answers = (waiting.take() ?? [:]).sorted { $0.key < $1.key }
        restore = nil
        if answers.isEmpty { unheardFailure = failure }
        context.world.log(
            failure == nil ? .info : .warn,
            failure.map { "the restore has failed: \($0.message)" } ?? "the cluster is restored")
        for (_, answer) in answers {
            answer(failure.map(ManageArchiveResponse.init) ?? context.response)
        }
    }

    /// Whether the cluster has its topics from a finished restore of that folder.
    private func isRestored(_ name: String?) -> Bool {
        let image = context.cluster.image
        guard let folder = image.archiveFolder, folder.restoredProducerIds > 0,
            folder.state != .restoring
        else { return false }
        return name == nil || name?.exact == folder.name.exact
    }

    private func search(
        _ folder: String?, _ done: @escaping (Result<RestoreSource, Refusal>) -> Void
    ) {
        let image = context.cluster.image
        let topics = image.topicIDs.names.lazy.filter { !TopicName.isInternal($0) }.prefix(10)
        let names = Array(topics).joined(separator: ", ")
        guard names.isEmpty || image.archiveFolder?.state == .restoring else {
            let reason =
                "A restore needs a cluster without topics, and this one has \(names). If clients have "
                + "created them, stop the clients and delete the topics."
            return done(.failure(Refusal(.topicAlreadyExists, reason)))
        }
        RestoreSearch(context, scope, done: done).run(folder: folder)
    }
}

extension KeeperContext {
    /// A response that describes the folder.
    var response: ManageArchiveResponse {
        let folder = cluster.image.archiveFolder
        var response = ManageArchiveResponse()
        (response.location, response.folder) = (store.location, folder?.name ?? "")
        response.state = folder.map { "\($0.state)" } ?? "unused"
        response.catalogNumber = folder?.catalogNumber ?? 0
        return response
    }
}

extension ManageArchiveResponse {
    init(_ refusal: Refusal) {
        self.init()
        (errorCode, errorMessage) = (refusal.code.rawValue, refusal.message)
    }
}

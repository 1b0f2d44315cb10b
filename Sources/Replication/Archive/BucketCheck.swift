internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusWireProtocol

/// Finds out whether the broker's bucket is the cluster's, by the identity in its folder. One loop owns it.
///
/// It checks at the start, when the folder changes, at an interval, and before uploads are committed: a bucket may
/// have been emptied, or a directory unmounted. While there is a problem, it tries again. A cluster without a folder
/// is only listed, so that a wrong URL or key is reported at once.
///
/// It writes a lost identity again only if the place is known to be the cluster's:
/// - the folder has the cluster's newest catalog;
/// - this process has found the identity at this URL, which is not a directory that may be unmounted; or
/// - an operator says so.
final class BucketCheck {
    enum Finding: Equatable {
        case unchecked
        /// The store responds, and there is no identity to look for yet.
        case reachable
        case right
        case unreachable(String)
        case wrong(String)
    }

    private typealias Identity = Result<UUID128?, ArchiveError>

    private let bucket: Bucket
    private let intervalMilliseconds: Int64
    private let alarm: Alarm
    private var folder: ArchiveFolder?
    /// Ends when the folder's name or identity changes.
    private var scope: Scope?
    private var backoff = Backoff(100...10_000)
    private var wasRight = false
    /// The identity has been missing, or the bucket has refused, since the identity was last found.
    private var mayHaveLostObjects = false
    private var isRewriting = false
    private(set) var finding = Finding.unchecked
    /// Is called when the finding has changed.
    var changed: () -> Void = {}
    /// Is called when the identity is found after the bucket may have lost objects.
    var returned: () -> Void = {}
    /// Whether the broker has a use for the folder. An operator may empty one that no topic needs.
    var isNeeded = false

    init(_ bucket: Bucket, intervalMilliseconds: Int64) {
        self.bucket = bucket
        self.intervalMilliseconds = intervalMilliseconds
        alarm = Alarm(in: bucket.scope)
    }

    var problem: String? {
        switch finding {
        case .unreachable(let sentence), .wrong(let sentence): sentence
        case .unchecked, .reachable, .right: nil
        }
    }

    func use(_ new: ArchiveFolder?) {
        let old = exchange(&folder, with: new?.state == .founding ? nil : new)
        if scope != nil, old?.name == folder?.name, old?.identity == folder?.identity { return }
        (finding, wasRight, isRewriting) = (.unchecked, false, false)
        scope?.end()
        scope = bucket.scope.makeChild()
        backoff.reset()
        run()
    }

    /// Checks again. `done` is called even if the folder changes meanwhile.
    func run(then done: @escaping (Finding) -> Void = { _ in }) {
        guard let scope else { return done(.unchecked) }
        alarm.cancel()
        let folder = folder
        let deliver = scope.callback { [self] (identity: Identity) in
            // One bad read is not a reason to write.
            let isRepeated = problem != nil
            let found = judge(identity, of: folder)
            note(found)
            if isRepeated, Self.isLost(identity), found != .reachable { rewriteIfKnown() }
            done(found)
        } late: { _ in
            done(.unchecked)
        }
        guard let folder else {
            return bucket.store.list(prefix: "", isShallow: true, after: nil) { result in
                deliver(result.map { _ in nil }.mapError { .store($0) })
            }
        }
        ArchiveKeys(folder: folder.name).readIdentity(from: bucket.store, then: deliver)
    }

    private static func isLost(_ identity: Identity) -> Bool {
        switch identity {
        case .success(let found): found == nil
        case .failure(let error): error.isLoss
        }
    }

    private func judge(_ identity: Identity, of folder: ArchiveFolder?) -> Finding {
        let recreate = "run apus archive recreate if the bucket has lost the folder"
        switch identity {
        case .failure(let error):
            if error.isRefusal { mayHaveLostObjects = true }
            let advice = error.isLoss && folder != nil ? "; \(recreate)" : ""
            return .unreachable("remote.storage.url cannot be used: \(error)\(advice)")
        case .success(let found):
            guard let folder else { return .reachable }
            if found == folder.identity { return .right }
            mayHaveLostObjects = true
            let what = found == nil ? "lacks this cluster's" : "has another cluster's"
            return .wrong(
                "\(bucket.store.location) \(what) folder \(folder.name), so nothing is uploaded or "
                    + "evicted: correct remote.storage.url\(found == nil ? ", or \(recreate)" : "")"
            )
        }
    }

    private func note(_ found: Finding) {
        let hadProblem = problem != nil
        if found != finding { changed() }
        // A bucket that was wrong stays so until the identity is found.
        switch (finding, found) {
        case (.wrong, .unreachable): break
        default: finding = found
        }
        if let problem {
            bucket.report(problem)
            return alarm.set(after: backoff.next()) { [self] in run() }
        }
        backoff.reset()
        if hadProblem { bucket.world.log(.info, "tiered storage: the bucket can be used again") }
        guard found == .right else { return }
        wasRight = true
        alarm.set(after: intervalMilliseconds) { [self] in run() }
        if exchange(&mayHaveLostObjects, with: false) { returned() }
    }

    // MARK: A lost identity

    /// Writes the identity unless the folder has a sound one. Gives whether it has written it.
    func recreate(then done: @escaping (Result<Bool, Refusal>) -> Void) {
        guard let folder, folder.state == .active else {
            let reason = folder?.writeObstacle.map { ": \($0)" } ?? ""
            return done(
                .failure(Refusal(.invalidRequest, "The cluster's archive is not active\(reason).")))
        }
        let read = bucket.scope.callback { [self] (identity: Identity) in
            if Self.isLost(identity) {
                return write(folder) { done($0.map { true }.mapError(Self.refusal)) }
            }
            switch identity {
            case .failure(let error): done(.failure(Self.refusal(error)))
            case .success(folder.identity): done(.success(false))
            case .success:
                let reason = "The folder \(folder.name) belongs to another cluster."
                done(.failure(Refusal(.invalidRequest, reason)))
            }
        }
        ArchiveKeys(folder: folder.name).readIdentity(from: bucket.store, then: read)
    }

    private static func refusal(_ error: ArchiveError) -> Refusal {
        Refusal(.kafkaStorageError, "\(error)")
    }

    private func rewriteIfKnown() {
        guard let folder, let scope, folder.state == .active, isNeeded, !isRewriting else { return }
        isRewriting = true
        let decide = scope.callback { [self] (isKnown: Bool) in
            guard isKnown else {
                isRewriting = false
                return
            }
            write(folder) { [self] _ in isRewriting = false }
        }
        if wasRight, !(bucket.store is DirectoryObjectStore) { return decide(true) }
        let catalog = CatalogName(number: folder.catalogNumber, token: folder.catalogToken)
        bucket.store.get(ArchiveKeys(folder: folder.name).catalog(catalog), range: 0..<1) {
            decide((try? $0.get()) != nil)
        }
    }

    private func write(
        _ folder: ArchiveFolder, then done: @escaping (Result<Void, ArchiveError>) -> Void
    ) {
        let written = bucket.scope.callback { [self] (result: Result<Void, ArchiveError>) in
            guard case .success = result else { return done(result) }
            bucket.world.log(
                .warn,
                "tiered storage: the bucket had lost the identity of folder \(folder.name). It is "
                    + "written again, and what else is missing is uploaded from the brokers' disks")
            mayHaveLostObjects = true
            run { _ in done(result) }
        }
        ArchiveKeys(folder: folder.name)
            .writeIdentity(folder.identity, to: bucket.store, then: written)
    }
}

extension ArchiveError {
    /// Whether the store wants a person, as when the bucket does not exist.
    var isRefusal: Bool {
        if case .store(let error) = self { error.kind == .refused } else { false }
    }
}

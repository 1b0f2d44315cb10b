internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives

/// Finds out whether the broker's bucket is the cluster's, by the identity in its folder. One loop owns it.
///
/// It checks at the start, when the folder changes, and before uploads are committed: a bucket may have been
/// emptied, or a directory unmounted. While there is a problem, it tries again. A cluster without a folder is
/// only listed, so that a wrong URL or key is reported at once.
final class BucketCheck {
    enum Finding: Equatable {
        case unchecked
        /// The store responds, and there is no identity to look for yet.
        case reachable
        case right
        case unreachable(String)
        case wrong(String)
    }

    private let bucket: Bucket
    private let alarm: Alarm
    private var folder: (name: String, identity: UUID128)?
    /// Ends when the folder changes.
    private var scope: Scope?
    private var backoff = Backoff(100...10_000)
    private(set) var finding = Finding.unchecked
    /// Is called when the finding has changed.
    var changed: () -> Void = {}

    init(_ bucket: Bucket) {
        self.bucket = bucket
        alarm = Alarm(in: bucket.scope)
    }

    var problem: String? {
        switch finding {
        case .unreachable(let sentence), .wrong(let sentence): sentence
        case .unchecked, .reachable, .right: nil
        }
    }

    /// Local copies stay while the bucket may turn out to lack them.
    var allowsEviction: Bool {
        switch finding {
        case .right, .unreachable: true
        case .unchecked, .reachable, .wrong: false
        }
    }

    func use(_ new: ArchiveFolder?) {
        let founded = new?.state == .founding ? nil : new
        if scope != nil, founded?.name == folder?.name, founded?.identity == folder?.identity {
            return
        }
        (folder, finding) = (founded.map { ($0.name, $0.identity) }, .unchecked)
        scope?.end()
        scope = bucket.scope.makeChild()
        backoff.reset()
        run()
    }

    /// Checks again. `done` is called even if the folder changes meanwhile.
    func run(then done: @escaping (Finding) -> Void = { _ in }) {
        guard let scope else { return done(.unchecked) }
        alarm.cancel()
        let deliver: @Sendable (Finding) -> Void = scope.callback { [self] found in
            note(found)
            done(found)
        } late: { _ in
            done(.unchecked)
        }
        let (store, location) = (bucket.store, bucket.store.location)
        guard let (name, identity) = folder else {
            return store.list(prefix: "", isShallow: true, after: nil) { result in
                guard case .failure(let error) = result else { return deliver(.reachable) }
                deliver(.unreachable("remote.storage.url cannot be used: \(error)"))
            }
        }
        ArchiveKeys(folder: name).readIdentity(from: store) { result in
            switch result {
            case .success(identity): deliver(.right)
            case .success(let found):
                let what = found == nil ? "lacks this cluster's" : "has another cluster's"
                deliver(
                    .wrong(
                        "\(location) \(what) folder \(name), so nothing is uploaded or evicted: "
                            + "correct remote.storage.url"))
            case .failure(let error):
                deliver(.unreachable("remote.storage.url cannot be used: \(error)"))
            }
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
    }
}

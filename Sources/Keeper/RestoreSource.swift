internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusWireProtocol

/// The catalog that a restore starts from.
struct RestoreSource: Sendable {
    let folder: String
    let identity: UUID128
    let catalog: ListedCatalog
    let plan: RestorePlan
    /// The highest number of the folder's catalogs.
    let lastNumber: Int64
    /// Why newer catalogs cannot be used.
    let warnings: [String]
}

/// Finds a `RestoreSource`, and changes nothing. On the scope's loop.
///
/// An unfinished restore goes on with the catalog that it has written. Any other takes the newest one that can
/// be read, of the folder that is named or of the only one that is not this cluster's.
final class RestoreSearch {
    /// The most folders and pages that are looked at, and the most damaged catalogs that are skipped.
    private static let (folderLimit, skipLimit) = (100, 10)
    /// The bytes may have been damaged on their way, and an older catalog loses records.
    private static let readAttempts = 3

    private let context: KeeperContext
    private let scope: Scope
    private let done: (Result<RestoreSource, Refusal>) -> Void
    private let own: ArchiveFolder?
    private var warnings: [String] = []

    init(
        _ context: KeeperContext, _ scope: Scope,
        done: @escaping (Result<RestoreSource, Refusal>) -> Void
    ) {
        self.context = context
        self.scope = scope
        self.done = done
        own = context.cluster.image.archiveFolder
    }

    func run(folder named: String?) {
        if let own, own.state == .restoring, named == nil || named?.exact == own.name.exact {
            return open(own.name)
        }
        listFolders(after: nil, [], pagesLeft: Self.folderLimit, named: named)
    }

    private func refuse(_ reason: String) { done(.failure(Refusal(.invalidRequest, reason))) }

    private func next<Value: Sendable>(_ body: @escaping (Value) -> Void) -> ArchiveCompletion<
        Value
    > {
        scope.callback { [self] (result: Result<Value, ArchiveError>) in
            switch result {
            case .success(let value): body(value)
            case .failure(let error): done(.failure(Refusal(error)))
            }
        }
    }

    // MARK: The folder

    private func listFolders(
        after token: String?, _ found: [String], pagesLeft: Int, named: String?
    ) {
        let listed = next { [self] (page: ObjectPage) in
            let names = page.folders.map { String($0.dropLast()) }
            let all = found + names.filter { named == nil || $0.exact == named?.exact }
            if let token = page.next, pagesLeft > 0 {
                return listFolders(after: token, all, pagesLeft: pagesLeft - 1, named: named)
            }
            guard all.count <= Self.folderLimit else {
                return refuse("\(context.store.location) has many folders; name one with --folder.")
            }
            survey(all.exactSet.sortedTexts[...], [], named: named)
        }
        context.store.list(prefix: "", isShallow: true, after: token) {
            listed($0.mapError { .store($0) })
        }
    }

    /// Finds out which folders have catalogs, and when each got its last.
    private func survey(
        _ rest: ArraySlice<String>, _ found: [(name: String, written: Timestamp)], named: String?
    ) {
        guard let name = rest.first else { return choose(among: found, named: named) }
        context.catalogs(of: name).list(
            next { [self] catalogs in
                let entry = catalogs.last.map { [(name: name, written: $0.written)] } ?? []
                survey(rest.dropFirst(), found + entry, named: named)
            })
    }

    private func choose(among found: [(name: String, written: Timestamp)], named: String?) {
        // A founding cluster may have its predecessor's id.
        let others = found.filter {
            named != nil || own?.state == .founding || $0.name != own?.name
        }
        if others.count == 1 { return open(others[0].name) }
        let location = context.store.location
        guard !others.isEmpty else {
            let which = named.map { "in folder \($0)" } ?? "of another cluster"
            return refuse("\(location) has no catalog \(which); check remote.storage.url.")
        }
        let list = others.sorted { $0.written > $1.written }
            .map { "\($0.name) (\(UTCTime.text($0.written)))" }.joined(separator: ", ")
        refuse("\(location) has the archives of several clusters; name one with --folder: \(list).")
    }

    // MARK: The catalog

    private func open(_ folder: String) {
        let catalogs = context.catalogs(of: folder)
        let identified = next { [self] (identity: UUID128?) in
            guard let identity else {
                return refuse("\(context.store.location) has no object \(catalogs.keys.identity).")
            }
            catalogs.list(next { [self] in listed($0, folder, identity) })
        }
        catalogs.keys.readIdentity(from: context.store, then: identified)
    }

    private func listed(_ catalogs: [ListedCatalog], _ folder: String, _ identity: UUID128) {
        var candidates = Array(catalogs.suffix(Self.skipLimit))
        if let own, own.state == .restoring, own.identity == identity {
            // The listing may not have it yet.
            let listed = catalogs.first { $0.name == own.catalog }
            candidates.append(listed ?? ListedCatalog(own.catalog, written: .none))
        }
        read(candidates, in: context.catalogs(of: folder), attempt: 1) { [self] catalog, plan in
            let source = RestoreSource(
                folder: folder, identity: identity, catalog: catalog, plan: plan,
                lastNumber: catalogs.last?.name.number ?? 0, warnings: warnings)
            done(.success(source))
        }
    }

    /// Tries the candidates from the last to the first.
    private func read(
        _ candidates: [ListedCatalog], in catalogs: CatalogStore, attempt: Int,
        _ found: @escaping (ListedCatalog, RestorePlan) -> Void
    ) {
        guard let newest = candidates.last else {
            return refuse(warnings.first ?? "\(context.store.location) has no catalog to restore.")
        }
        let received = scope.callback { [self] (result: Result<RestorePlan, ArchiveError>) in
            switch result {
            case .success(let plan): found(newest, plan)
            case .failure(let error) where !error.isLoss: done(.failure(Refusal(error)))
            case .failure(let error) where !error.isMissingObject && attempt < Self.readAttempts:
                read(candidates, in: catalogs, attempt: attempt + 1, found)
            case .failure(let error):
                if !error.isMissingObject {
                    warnings.append("a newer catalog cannot be used: \(error)")
                }
                read(candidates.dropLast(), in: catalogs, attempt: 1, found)
            }
        }
        catalogs.read(newest.name, as: { try RestorePlan($0) }, received)
    }
}

extension Refusal {
    init(_ error: ArchiveError) { self.init(.kafkaStorageError, "\(error)") }
}

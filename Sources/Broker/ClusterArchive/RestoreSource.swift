internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusWireProtocol

/// The catalog that a restore starts from.
///
/// A restore writes the folder's identity only if it is missing, or if `CatalogStore.readAttempts`
/// reads all find it damaged.
struct RestoreSource: Sendable {
    let folder: String
    let identity: UUID128
    /// The bucket has no readable identity, so the restore writes this one.
    let writesIdentity: Bool
    let isDrill: Bool
    let catalog: ListedCatalog
    /// The catalog's number, or that of its original if it is an unfinished restore's copy.
    let number: Int64
    let plan: RestorePlan
    /// The catalogs that the same cluster wrote before it, in ascending order.
    let earlier: [ListedCatalog]
    /// The highest number of the folder's catalogs.
    let lastNumber: Int64
    /// What the choice of this catalog means, a sentence each.
    let warnings: [String]
}

/// Finds a `RestoreSource`, and changes nothing. On the scope's loop.
///
/// An unfinished restore goes on with its catalog, and an unfinished drill stays a drill. Any other restore takes
/// the catalog that is named or the newest one that can be read, of the folder that is named or of the only one
/// that is not this cluster's.
final class RestoreSearch {
    /// The most folders and pages that are looked at.
    private static let folderLimit = 100

    private let request: ManageArchiveRequest
    private let context: KeeperContext
    private let scope: Scope
    private let fail: (Refusal) -> Void
    private let own: ArchiveFolder?

    init(
        _ request: ManageArchiveRequest, _ context: KeeperContext, _ scope: Scope,
        fail: @escaping (Refusal) -> Void
    ) {
        (self.request, self.context, self.scope, self.fail) = (request, context, scope, fail)
        own = context.cluster.image.archiveFolder
    }

    func run(_ done: @escaping (RestoreSource) -> Void) {
        findFolder { [self] folder in
            readIdentity(of: folder) { [self] identity in
                context.catalogs(of: folder).list(
                    next { [self] in choose(among: $0, folder, identity, done) })
            }
        }
    }

    /// Gives the folder and its catalogs.
    func list(_ done: @escaping (String, [ListedCatalog]) -> Void) {
        findFolder { [self] folder in context.catalogs(of: folder).list(next { done(folder, $0) }) }
    }

    private func refuse(_ reason: String) { fail(Refusal(.invalidRequest, reason)) }

    private func next<Value: Sendable>(_ body: @escaping (Value) -> Void) -> ArchiveCompletion<
        Value
    > {
        scope.completion(failing: fail, body)
    }

    // MARK: The folder

    private typealias Found = (String) -> Void

    private func findFolder(_ open: @escaping Found) {
        if let own, own.state == .restoring, isWanted(own.name) { return open(own.name) }
        listFolders(after: nil, [], pagesLeft: Self.folderLimit, open)
    }

    private func isWanted(_ folder: String) -> Bool {
        request.folder == nil || request.folder?.exact == folder.exact
    }

    private func listFolders(
        after token: String?, _ found: [String], pagesLeft: Int, _ open: @escaping Found
    ) {
        let listed = next { [self] (page: ObjectPage) in
            let all = found + page.folders.map { String($0.dropLast()) }.filter(isWanted)
            if let token = page.next, pagesLeft > 0 {
                return listFolders(after: token, all, pagesLeft: pagesLeft - 1, open)
            }
            guard all.count <= Self.folderLimit else {
                return refuse("\(context.store.location) has many folders; name one with --folder.")
            }
            survey(all.exactSet.sortedTexts[...], [], open)
        }
        context.store.list(prefix: "", isShallow: true, after: token) {
            listed($0.mapError { .store($0) })
        }
    }

    /// Finds out which folders have catalogs, and when each got its last.
    private func survey(
        _ rest: ArraySlice<String>, _ found: [(name: String, written: Timestamp)],
        _ open: @escaping Found
    ) {
        guard let name = rest.first else { return choose(among: found, open) }
        context.catalogs(of: name).list(
            next { [self] catalogs in
                let entry = catalogs.last.map { [(name: name, written: $0.written)] } ?? []
                survey(rest.dropFirst(), found + entry, open)
            })
    }

    private func choose(among found: [(name: String, written: Timestamp)], _ open: Found) {
        // A founding cluster may have its predecessor's id, and a halted one is behind its own folder.
        let others = found.filter {
            request.folder != nil || own?.state != .active || $0.name != own?.name
        }
        if others.count == 1 { return open(others[0].name) }
        let location = context.store.location
        guard !others.isEmpty else {
            let which = request.folder.map { "in folder \($0)" } ?? "of another cluster"
            let hint = found.first.map { ", or name this cluster's with --folder \($0.name)" } ?? ""
            return refuse("\(location) has no catalog \(which); check remote.storage.url\(hint).")
        }
        let list = others.sorted { $0.written > $1.written }
            .map { "\($0.name) (\(UTCTime.text($0.written)))" }.joined(separator: ", ")
        refuse("\(location) has the archives of several clusters; name one with --folder: \(list).")
    }

    /// Gives nil if it is missing or damaged.
    private func readIdentity(
        of folder: String, attempt: Int = 1, _ done: @escaping (UUID128?) -> Void
    ) {
        let received = scope.callback { [self] (result: Result<UUID128?, ArchiveError>) in
            switch result {
            case .success(let identity): done(identity)
            case .failure(let error) where !error.isLoss: fail(Refusal(error))
            case .failure where attempt < CatalogStore.readAttempts:
                readIdentity(of: folder, attempt: attempt + 1, done)
            case .failure: done(nil)
            }
        }
        ArchiveKeys(folder: folder).readIdentity(from: context.store, then: received)
    }

    // MARK: The catalog

    private func choose(
        among catalogs: [ListedCatalog], _ folder: String, _ found: UUID128?,
        _ done: @escaping (RestoreSource) -> Void
    ) {
        let same = own.flatMap { $0.name.exact == folder.exact && $0.state != .founding ? $0 : nil }
        let identity = found ?? same?.identity ?? .random(context.world.random)
        let named = request.catalogNumber < 0 ? nil : request.catalogNumber
        let begun = same.flatMap { $0.state == .restoring && $0.identity == identity ? $0 : nil }
        let isDrill = request.isDrill || begun?.isDrill == true
        if isDrill, same?.identity == identity, same?.isDrill == false {
            return refuse("Folder \(folder) is this cluster's own. A drill needs another cluster.")
        }
        var candidates = catalogs.filter { listed in
            named.map { listed.name.number == $0 }
                ?? (listed.name.number <= begun?.notedCatalog ?? .max)
        }
        if let begun, named == nil || named == begun.notedCatalog {
            // The listing may not have it yet.
            let listed = catalogs.first { $0.name == begun.catalog }
            candidates.append(listed ?? ListedCatalog(begun.catalog, written: .none))
        }
        let received = next { [self] (result: CatalogStore.Newest) in
            let damaged = result.skipped.filter { !$0.isMissingObject }
            guard let (catalog, plan) = result.found else {
                let which = named.map { "no catalog \($0); --list shows those that it has" }
                let lack = "Folder \(folder) has \(which ?? "no catalog to restore")."
                return refuse(damaged.first.map { "No catalog can be used: \($0)." } ?? lack)
            }
            let number = catalog.name.number
            let isCopy = catalog.name == begun?.catalog
            var warnings = damaged.map { "a newer catalog cannot be used: \($0)" }
            if !isCopy {
                let hasNewer = catalogs.contains { $0.name.number > number }
                warnings += Self.consequences(
                    isDrill: isDrill, hasNewer: hasNewer, hasIdentity: found != nil)
            }
            let sameCluster = (number - ListedCatalog.takeoverGap + 1)..<number
            done(
                RestoreSource(
                    folder: folder, identity: identity, writesIdentity: found == nil && !isDrill,
                    isDrill: isDrill, catalog: catalog,
                    number: isCopy ? begun?.notedCatalog ?? number : number, plan: plan,
                    earlier: catalogs.filter { sameCluster.contains($0.name.number) },
                    lastNumber: catalogs.last?.name.number ?? 0, warnings: warnings))
        }
        context.catalogs(of: folder).readNewest(of: candidates, received)
    }

    private static func consequences(isDrill: Bool, hasNewer: Bool, hasIdentity: Bool) -> [String] {
        var sentences: [String] = []
        if !hasIdentity {
            sentences.append(
                "the folder's identity is missing or damaged; a restore writes it again")
        }
        if isDrill {
            return sentences + ["a drill never writes to the bucket, so nothing is archived here"]
        }
        if hasNewer {
            sentences.append(
                "newer catalogs, and the later records of these topics, are deleted after "
                    + "remote.storage.delete.delay.ms")
        }
        return sentences + [
            "if the folder's cluster still runs, it stops archiving; --drill leaves it alone"
        ]
    }
}

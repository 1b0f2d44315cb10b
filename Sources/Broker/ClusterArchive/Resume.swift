internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusWireProtocol

/// Has a halted cluster take its folder back. On the scope's loop.
///
/// It commits a catalog number that is ahead of every listed one, which halts the other cluster. After the delete
/// delay, the sweep then deletes whatever only the other's catalogs need.
///
/// Invariant: unless the operator has given it up, this cluster has every record of the other's newest catalog.
final class Resume {
    private static let discarding = "--discard-other"

    private let context: KeeperContext
    private let scope: Scope
    private let done: (ManageArchiveResponse) -> Void

    init(_ context: KeeperContext, _ scope: Scope, done: @escaping (ManageArchiveResponse) -> Void)
    {
        (self.context, self.scope, self.done) = (context, scope, done)
    }

    func run(discardsOther: Bool) {
        let response = context.response
        guard let folder = context.cluster.image.archiveFolder, folder.state == .halted,
            !folder.isDrill
        else { return done(response) }
        let listed = scope.completion(failing: fail) { [self] (catalogs: [ListedCatalog]) in
            let last = max(
                catalogs.last?.name.number ?? 0, folder.catalogNumber, folder.notedCatalog ?? 0)
            let goOn: () -> Void = { [self] in takeOver(folder, after: last, response) }
            if discardsOther { return goOn() }
            compare(with: catalogs.filter { folder.isForeign($0.name) }, folder, then: goOn)
        }
        context.catalogs(of: folder.name).list(listed)
    }

    private func fail(_ refusal: Refusal) { done(.init(refusal)) }

    private func cannotTell(_ reason: String) {
        let message =
            "It cannot be told whether a resume would lose records: \(reason). Try again. If that "
            + "lasts, \(Self.discarding) resumes without the check."
        fail(Refusal(.kafkaStorageError, message))
    }

    private func compare(
        with foreign: [ListedCatalog], _ folder: ArchiveFolder, then takeOver: @escaping () -> Void
    ) {
        guard let newest = foreign.last, newest.name.number >= folder.notedCatalog ?? 0 else {
            return cannotTell("the bucket does not list \(folder.note), which halted this cluster")
        }
        let received = scope.completion(failing: fail) { [self] (result: CatalogStore.Newest) in
            let unread = result.skipped.first.map { "\($0)" }
            guard let (_, other) = result.found else {
                return cannotTell(unread ?? "no catalog is left")
            }
            HistoryComparison(with: other.image, in: folder.name, context, scope).run {
                [self] found in
                if !found.onlyTheirs.isEmpty { return refuse(found, folder.name) }
                if let reason = found.doubt ?? unread { return cannotTell(reason) }
                takeOver()
            }
        }
        context.catalogs(of: folder.name).readNewest(of: foreign, received)
    }

    private func refuse(_ found: HistoryComparison.Outcome, _ folder: String) {
        var lack =
            "The bucket has records of \(found.onlyTheirs.shortList) that this cluster lacks, and a "
            + "resume would delete them."
        if !found.deletedByThem.isEmpty {
            lack +=
                " Its newest catalog has deleted records of \(found.deletedByThem.shortList) that this "
                + "cluster has. A restore loses those, so save them with apus backup first."
        }
        let restore =
            "stop its brokers, keep their log directories, start them on empty ones, and run apus "
            + "archive restore --folder \(folder) --execute"
        let backup = "compacted and untiered topics, which apus backup can save first"
        guard !found.onlyOurs.isEmpty else {
            let message =
                "\(lack) If another cluster uses the folder, go on with that one. Otherwise this one "
                + "runs on older disks: \(restore). That leaves out \(backup). To give "
                + "the bucket's records up instead, add \(Self.discarding)."
            return done(.init(Refusal(.policyViolation, message), advice: .restoreOnEmptyDisks))
        }
        let message =
            "\(lack) This cluster also has records of \(found.onlyOurs.shortList) that the bucket "
            + "lacks, so you have to choose. If it runs on older disks, save those records and its "
            + "untiered topics with apus backup, \(restore). If the other cluster was only a copy or "
            + "a trial, add \(Self.discarding). Where older objects are gone, a backup fails; apus "
            + "consume with --from and --json saves the new records there."
        done(.init(Refusal(.policyViolation, message), advice: .chooseHistory))
    }

    private func takeOver(
        _ folder: ArchiveFolder, after last: Int64, _ halted: ManageArchiveResponse
    ) {
        let name = CatalogName(
            number: last + ListedCatalog.takeoverGap, token: .random(context.world.random))
        var response = halted
        response.catalogNumber = name.number
        let altered = scope.callback { [self, response] (refusal: Refusal?) in
            if let refusal { fail(refusal) } else { done(response) }
        }
        context.cluster.alter(folder.request(.resume, catalog: name), altered)
    }
}

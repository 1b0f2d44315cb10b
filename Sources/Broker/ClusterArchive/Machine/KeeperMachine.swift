package import ApusArchive
package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// A catalog in the bucket's listing.
package struct ListedCatalog: Sendable, Equatable {
    /// A cluster that takes a folder over skips this many numbers, so that it is ahead of the other one.
    static let takeoverGap: Int64 = 1000
    /// The bound keeps later numbers from overflowing.
    static let numbers = 1..<Int64.max / 2

    package let name: CatalogName
    /// By the store's clock.
    package let written: Timestamp

    package init(_ name: CatalogName, written: Timestamp) {
        self.name = name
        self.written = written
    }
}

package enum KeeperEvent: Sendable {
    case tick
    /// nil if the folder has none.
    case identityRead(UUID128?)
    /// In ascending order.
    case catalogsListed([ListedCatalog], now: ClusterTime)
    case drafted(isChanged: Bool)
    /// The identity or the catalog is written, or the controller has committed the change.
    case done
    /// With the reason for the operator; nil if it is none of their concern.
    case failed(String?)
    case swept(problem: String?)
}

package enum KeeperEffect: Sendable {
    /// Drops the results of all earlier effects, and stops a sweep.
    case cancel
    case readIdentity, writeIdentity
    case listCatalogs
    /// Makes the next catalog, and compares it with the last one.
    case draft(last: CatalogName?)
    case alter(AlterArchiveFolderRequest)
    case upload(CatalogName)
    /// Deletes the older catalogs first, so that every catalog in the bucket can be restored.
    case sweep(base: CatalogName, older: [CatalogName])
    case log(LogLevel, String)
}

/// Decides what the keeper does. Performs no I/O.
///
/// A *round* begins every catalog interval:
///
///     resting → identifying → listing → drafting → committing → uploading → resting
///                    ↓           ↓
///                 founding    altering (halt)
///
/// A failure ends the round, and the next one begins early. A sweep starts from a round's listing and runs
/// beside later rounds. Everything is cancelled when the broker stops being the keeper, or when the folder
/// changes its name or state.
///
/// The order of the phases ensures that:
/// - Nothing is written to an active folder before its identity has been found there in the same round.
/// - A catalog is uploaded only after its name is committed, and only once.
/// - A listing with a foreign catalog at or above the committed number starts neither a sweep nor an upload.
///
/// Invariants, which `step` checks for each effect:
/// - The identity is written only to a folder that is being founded, and catalogs only to an active one.
/// - The number of the committed catalog only rises.
/// - Only an active folder is swept. `Sweep` checks the base and the catalogs that it deletes.
package struct KeeperMachine: Sendable {
    package struct Timing: Sendable {
        let catalog: Int64
        let sweep: Int64
        var deleteDelay: Int64

        /// All in milliseconds.
        package init(catalog: Int64, sweep: Int64, deleteDelay: Int64) {
            (self.catalog, self.sweep, self.deleteDelay) = (catalog, sweep, deleteDelay)
        }
    }

    private enum Phase {
        case resting(until: MonotonicTime)
        case identifying, founding, listing
        /// With the folder as the listing was judged by.
        case drafting(ArchiveFolder, isMissing: Bool)
        case committing(CatalogName)
        case uploading
        case altering
    }

    private var timing: Timing
    private let random: any RandomSource
    private var folder: ArchiveFolder?
    private var phase = Phase.resting(until: MonotonicTime(nanoseconds: 0))
    /// nil while a sweep runs.
    private var nextSweep: MonotonicTime?
    private var backoff: Backoff
    private var roundProblem: String?
    private var sweepProblem: String?
    /// When a round last ended with an up-to-date catalog, or else when the rounds began. nil without rounds.
    package private(set) var catalogTime: MonotonicTime?

    package init(_ timing: Timing, random: any RandomSource) {
        self.timing = timing
        self.random = random
        backoff = Backoff(min(1000, timing.catalog)...min(60_000, timing.catalog))
    }

    /// Why the last round or the last sweep has failed.
    package var problem: String? { roundProblem ?? sweepProblem }

    /// Counts from the next sweep on.
    mutating func setDeleteDelay(milliseconds: Int64) { timing.deleteDelay = milliseconds }

    /// - Parameter current: the cluster's folder; nil if it has none, or if another broker is the keeper.
    package mutating func step(
        _ event: KeeperEvent, _ current: ArchiveFolder?, at now: MonotonicTime
    ) -> [KeeperEffect] {
        let effects = decide(event, current, at: now)
        for effect in effects {
            if let broken = invariant(brokenBy: effect) { preconditionFailure("\(broken)") }
        }
        return effects
    }

    /// nil if the effect keeps the invariants.
    func invariant(brokenBy effect: KeeperEffect) -> StaticString? {
        let isActive = folder?.state == .active
        switch effect {
        case .writeIdentity where folder?.state != .founding:
            return "the identity would be overwritten"
        case .upload where !isActive: return "a catalog is written to a folder that is not active"
        case .sweep where !isActive: return "a folder that is not active is swept"
        case .alter(let request) where request.change == FolderChange.commitCatalog.rawValue:
            return request.catalogNumber > request.knownCatalog
                ? nil : "the catalog's number does not rise"
        default: return nil
        }
    }

    private mutating func decide(
        _ event: KeeperEvent, _ current: ArchiveFolder?, at now: MonotonicTime
    ) -> [KeeperEffect] {
        let last = exchange(&folder, with: current)
        guard last?.state == current?.state, last?.name == current?.name,
            last?.identity == current?.identity
        else {
            (phase, nextSweep) = (.resting(until: now), now)
            (roundProblem, sweepProblem) = (nil, nil)
            catalogTime = current?.state == .founding || current?.state == .active ? now : nil
            return [.cancel] + decide(.tick, current, at: now)
        }
        guard let folder, folder.state == .founding || folder.state == .active else { return [] }
        switch (event, phase) {
        case (.tick, .resting(let end)) where now >= end:
            phase = .identifying
            return [.readIdentity]
        case (.identityRead(let found), .identifying): return identified(found, folder, at: now)
        case (.done, .founding): return alter(folder.request(.found))
        case (.catalogsListed(let catalogs, let time), .listing):
            return listed(catalogs, time, folder, at: now)
        case (.drafted(let isChanged), .drafting(let known, let isMissing)):
            guard isChanged || isMissing else { return finishRound(at: now) }
            let name = CatalogName(number: known.catalogNumber + 1, token: .random(random))
            phase = .committing(name)
            return [.alter(known.request(.commitCatalog, catalog: name))]
        case (.done, .committing(let name)):
            phase = .uploading
            return [.upload(name)]
        case (.done, .uploading): return finishRound(at: now)
        // The metadata is about to show the change.
        case (.done, .altering): return fail(nil, at: now)
        case (.failed(let reason), _): return fail(reason, at: now)
        case (.swept(let problem), _):
            nextSweep = now.adding(milliseconds: timing.sweep)
            return Self.note(problem, in: &sweepProblem)
        default: return []
        }
    }

    private mutating func identified(
        _ found: UUID128?, _ folder: ArchiveFolder, at now: MonotonicTime
    ) -> [KeeperEffect] {
        switch (folder.state, found) {
        case (.founding, nil):
            phase = .founding
            return [.writeIdentity]
        case (.founding, folder.identity): return alter(folder.request(.found))
        case (.founding, _):
            var request = folder.request(.rename)
            request.name = "\(folder.name)-\(folder.identity)"
            let warning =
                "the bucket has the archive of an earlier cluster in folder \(folder.name), so this "
                + "cluster begins folder \(request.name). On brokers without topics, apus archive "
                + "restore --folder \(folder.name) brings the earlier one back"
            return [.log(.warn, warning)] + alter(request)
        case (_, folder.identity):
            phase = .listing
            return [.listCatalogs]
        default:
            return fail(
                "the bucket does not have this cluster's folder \(folder.name); check "
                    + "remote.storage.url", at: now)
        }
    }

    private mutating func listed(
        _ catalogs: [ListedCatalog], _ time: ClusterTime, _ folder: ArchiveFolder,
        at now: MonotonicTime
    ) -> [KeeperEffect] {
        let names = catalogs.map(\.name)
        if let foreign = names.last(where: folder.isForeign) {
            var request = folder.request(.halt)
            request.note = foreign.note
            return alter(request)
        }
        phase = .drafting(folder, isMissing: names.last != folder.catalog)
        var effects = [KeeperEffect.draft(last: names.last { $0.number >= folder.firstCatalog })]
        if let due = nextSweep, now >= due, time.isConfirmed,
            let base = base(among: catalogs, folder, time)
        {
            nextSweep = nil
            effects.append(.sweep(base: base, older: names.filter { $0.number < base.number }))
        }
        return effects
    }

    /// The newest catalog that is older than the delay, and this cluster's as far as can be told.
    private func base(
        among catalogs: [ListedCatalog], _ folder: ArchiveFolder, _ time: ClusterTime
    ) -> CatalogName? {
        let counts = Dictionary(catalogs.map { ($0.name.number, 1) }, uniquingKeysWith: +)
        return catalogs.last {
            $0.name.number >= folder.firstCatalog && counts[$0.name.number] == 1
                && $0.written.rawValue <= time.earliest.rawValue - timing.deleteDelay
        }?.name
    }

    private mutating func alter(_ request: AlterArchiveFolderRequest) -> [KeeperEffect] {
        phase = .altering
        return [.alter(request)]
    }

    private mutating func finishRound(at now: MonotonicTime) -> [KeeperEffect] {
        backoff.reset()
        catalogTime = now
        (phase, roundProblem) = (.resting(until: now.adding(milliseconds: timing.catalog)), nil)
        return []
    }

    private mutating func fail(_ reason: String?, at now: MonotonicTime) -> [KeeperEffect] {
        phase = .resting(until: now.adding(milliseconds: backoff.next()))
        return reason == nil ? [] : Self.note(reason, in: &roundProblem)
    }

    /// Logs only the first of a series of failures.
    private static func note(_ problem: String?, in last: inout String?) -> [KeeperEffect] {
        guard exchange(&last, with: problem) == nil, let problem else { return [] }
        return [.log(.warn, problem)]
    }
}

extension ArchiveFolder {
    /// The newest catalog that is committed. It may not have been uploaded.
    var catalog: CatalogName { CatalogName(number: catalogNumber, token: catalogToken) }

    /// Whether this cluster has not written the catalog, and has not taken the folder over since.
    func isForeign(_ name: CatalogName) -> Bool { name.number >= catalogNumber && name != catalog }

    /// The number of the catalog that `note` names.
    var notedCatalog: Int64? {
        let number = note.split(separator: " ").last.flatMap { Int64($0) }
        return number.flatMap { ListedCatalog.numbers.contains($0) ? $0 : nil }
    }

    /// A request from this state.
    package func request(_ change: FolderChange, catalog: CatalogName? = nil)
        -> AlterArchiveFolderRequest
    {
        var request = AlterArchiveFolderRequest()
        (request.change, request.name) = (change.rawValue, name)
        (request.knownIdentity, request.knownCatalog) = (identity, catalogNumber)
        if let catalog {
            (request.catalogNumber, request.catalogToken) = (catalog.number, catalog.token)
        }
        return request
    }
}

extension CatalogName {
    /// As `ArchiveFolder.note` has it.
    var note: String { "catalog \(number)" }
}

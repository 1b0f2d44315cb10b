internal import ApusArchive
internal import ApusMetadata
internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// What the parts of a broker's keeper work with.
struct KeeperContext: Sendable {
    let cluster: any KeptCluster
    let store: any ObjectStore
    let reader: ArchiveReader
    let world: World

    func catalogs(of folder: String) -> CatalogStore {
        CatalogStore(folder: folder, in: store, world)
    }
}

/// Carries out the effects of a `KeeperMachine`. On the scope's loop.
final class KeeperDriver {
    private let context: KeeperContext
    private let currentSettings: () -> ArchiveConfiguration
    private let scope: Scope
    private let tickMilliseconds: Int64
    /// Gets the machine's problem and the time of its catalog after each step.
    private let report: (String?, MonotonicTime?) -> Void
    private var machine: KeeperMachine
    /// Ends when the machine cancels its effects.
    private var term: Scope
    /// The catalog that was read or written last.
    private var known: (name: CatalogName, catalog: Catalog)?
    private var draft: Catalog?
    /// nil until the term's first draft.
    private var coverage: OffsetCoverage?

    init(
        _ context: KeeperContext, _ currentSettings: @escaping () -> ArchiveConfiguration,
        in scope: Scope,
        report: @escaping (String?, MonotonicTime?) -> Void
    ) {
        self.context = context
        self.currentSettings = currentSettings
        self.scope = scope
        self.report = report
        let settings = currentSettings()
        let timing = KeeperMachine.Timing(
            catalog: settings.catalogIntervalMilliseconds,
            sweep: settings.sweepIntervalMilliseconds,
            deleteDelay: settings.deleteDelayMilliseconds)
        machine = KeeperMachine(timing, random: context.world.random)
        tickMilliseconds = min(500, timing.catalog)
        term = scope.makeChild()
    }

    func tick() {
        step(.tick)
        scope.schedule(after: tickMilliseconds) { [self] in tick() }
    }

    private func step(_ event: KeeperEvent) {
        let image = context.cluster.image
        let keeper = image.brokers.values.first { !$0.isFenced }?.id
        let folder = keeper == context.cluster.node ? image.archiveFolder : nil
        machine.setDeleteDelay(milliseconds: currentSettings().deleteDelayMilliseconds)
        for effect in machine.step(event, folder, at: scope.loop.now) {
            if case .cancel = effect {
                exchange(&term, with: scope.makeChild()).end()
                (known, draft, coverage) = (nil, nil, nil)
            } else if let folder {
                perform(effect, folder)
            }
        }
        report(machine.problem, machine.catalogTime)
    }

    private func perform(_ effect: KeeperEffect, _ folder: ArchiveFolder) {
        let (catalogs, cluster) = (context.catalogs(of: folder.name), context.cluster)
        switch effect {
        case .cancel: break
        case .log(let level, let line): context.world.log(level, line)
        case .readIdentity:
            catalogs.keys.readIdentity(
                from: context.store, then: next { self.step(.identityRead($0)) })
        case .writeIdentity:
            catalogs.keys.writeIdentity(
                folder.identity, to: context.store, then: next { self.step(.done) })
        case .listCatalogs: catalogs.list(next { self.step(.catalogsListed($0, now: cluster.now)) })
        case .draft(let last): load(last, from: catalogs)
        case .alter(let request):
            cluster.alter(request, term.callback { [self] in altered(request, $0) })
        case .upload(let name):
            guard let catalog = draft.take() else { return }
            let written = next { [self] in
                known = (name, catalog)
                step(.done)
            }
            catalogs.write(catalog, as: name, written)
        case .sweep(let base, let older):
            let sweep = Sweep(of: folder, context, term) { [self] error in
                step(
                    .swept(problem: error.map { "garbage in the bucket cannot be deleted: \($0)" }))
            }
            sweep.run(base: base, older: older)
        }
    }

    /// A completion that goes on with the round, or fails it.
    private func next<Value: Sendable>(_ body: @escaping (Value) -> Void) -> ArchiveCompletion<
        Value
    > {
        term.callback { [self] (result: Result<Value, ArchiveError>) in
            switch result {
            case .success(let value): body(value)
            case .failure(let error): step(.failed("no catalog can be written: \(error)"))
            }
        }
    }

    private func altered(_ request: AlterArchiveFolderRequest, _ refusal: Refusal?) {
        if refusal == nil, request.change == FolderChange.halt.rawValue {
            context.world.log(
                .error,
                "uploads, eviction and sweeps are halted, because folder \(request.name) has "
                    + "\(request.note), which this cluster did not write. Stop the other cluster if "
                    + "there is one, and run apus archive resume, which first checks that nothing is lost"
            )
        }
        step(refusal == nil ? .done : .failed(nil))
    }

    // MARK: Drafting

    private func load(_ last: CatalogName?, from catalogs: CatalogStore) {
        guard let last, last != known?.name else {
            return makeDraft(catalogs, isLastKnown: last != nil)
        }
        let loaded = next { [self] (catalog: Catalog?) in
            if let catalog { known = (last, catalog) }
            makeDraft(catalogs, isLastKnown: catalog != nil)
        }
        catalogs.read(last) { result in
            loaded(result.map { $0 }.flatMapError { $0.isLoss ? .success(nil) : .failure($0) })
        }
    }

    private func makeDraft(_ catalogs: CatalogStore, isLastKnown: Bool) {
        let (cluster, last, earlier) = (context.cluster, known?.catalog, coverage)
        GroupSurvey.run(in: cluster, term) { [self] survey in
            let noted = next { [self] (coverage: OffsetCoverage) in
                LogSurvey.run(coverage.openPartitions, in: cluster, term) { [self] logs in
                    finishDraft(coverage, logs, catalogs, isLastKnown: isLastKnown)
                }
            }
            catalogs.inBackground(
                {
                    var coverage = earlier ?? OffsetCoverage(after: last)
                    coverage.add(survey.groups(fallingBackOn: last), in: cluster.image)
                    return .success(coverage)
                }, noted)
        }
    }

    private func finishDraft(
        _ earlier: OffsetCoverage, _ logs: [TopicIDPartition: DescribedLog],
        _ catalogs: CatalogStore,
        isLastKnown: Bool
    ) {
        let (image, settings) = (context.cluster.image, context.cluster.settings)
        let last = known?.catalog
        let drafted = next { [self] (result: (Catalog, OffsetCoverage, isChanged: Bool)) in
            (draft, coverage) = (result.0, result.1)
            step(.drafted(isChanged: result.isChanged || !isLastKnown))
        }
        catalogs.inBackground(
            {
                var coverage = earlier
                coverage.advance(logs, in: image)
                let catalog = Catalog(of: image, groups: coverage.groups) {
                    .init(TopicConfiguration(overrides: image.overrides(of: $0), broker: settings))
                }
                return .success((catalog, coverage, catalog.encoded != last?.encoded))
            }, drafted)
    }
}

internal import ApusArchive
internal import ApusMetadata
internal import ApusObjectStorage
internal import ApusPrimitives

/// The catalogs of one folder. Completions come on any thread, and coding runs in the background.
struct CatalogStore: Sendable {
    /// The newest readable catalog, if there is one, and why the newer ones are not.
    typealias Newest = (found: (ListedCatalog, RestorePlan)?, skipped: [ArchiveError])

    /// A larger catalog would not fit into memory beside its image.
    private static let byteLimit = 1 << 30
    /// The most catalogs that are tried in the search for a readable one.
    static let searchLimit = 10
    /// The bytes may have been damaged on their way, so one bad read proves nothing.
    static let readAttempts = 5

    let keys: ArchiveKeys
    let store: any ObjectStore
    let background: any BackgroundWork

    init(folder: String, in store: any ObjectStore, _ world: World) {
        keys = ArchiveKeys(folder: folder)
        self.store = store
        background = world.background
    }

    /// In ascending order.
    func list(_ done: @escaping ArchiveCompletion<[ListedCatalog]>) {
        store.reduce(prefix: keys.catalogs, into: [String: ListedCatalog]()) {
            [keys] found, entry in
            guard let name = keys.catalogName(ofKey: entry.key),
                ListedCatalog.numbers.contains(name.number)
            else { return }
            found[entry.key] = ListedCatalog(name, written: Timestamp(entry.modified))
        } then: { result in
            let sorted = result.map { found in
                found.sorted { ($0.value.name.number, $0.key) < ($1.value.name.number, $1.key) }
                    .map(\.value)
            }
            done(sorted.mapError { .store($0) })
        }
    }

    func read(_ name: CatalogName, _ done: @escaping ArchiveCompletion<Catalog>) {
        let key = keys.catalog(name)
        store.get(key, range: 0..<Self.byteLimit) { result in
            switch result {
            case .failure(let error): done(.failure(.store(error)))
            case .success(let data): inBackground({ Self.decode(data.bytes, key) }, done)
            }
        }
    }

    /// Reads a catalog, and replays its records.
    func read<Value: Sendable>(
        _ name: CatalogName, as make: @escaping @Sendable (Catalog) throws -> Value,
        _ done: @escaping ArchiveCompletion<Value>
    ) {
        read(name) { result in
            inBackground(
                {
                    result.flatMap { catalog in
                        Result { try make(catalog) }
                            .mapError { .damaged(key: keys.catalog(name), reason: "\($0)") }
                    }
                }, done)
        }
    }

    /// Reads the last of the candidates that is neither missing nor damaged.
    func readNewest(
        of candidates: [ListedCatalog],
        _ done: @escaping ArchiveCompletion<Newest>
    ) {
        readNewest(of: Array(candidates.suffix(Self.searchLimit)), skipped: [], attempt: 1, done)
    }

    private func readNewest(
        of candidates: [ListedCatalog], skipped: [ArchiveError], attempt: Int,
        _ done: @escaping ArchiveCompletion<Newest>
    ) {
        guard let newest = candidates.last else { return done(.success((nil, skipped))) }
        read(newest.name, as: RestorePlan.init) { result in
            switch result {
            case .success(let plan): done(.success(((newest, plan), skipped)))
            case .failure(let error) where !error.isLoss: done(.failure(error))
            case .failure(let error) where !error.isMissingObject && attempt < Self.readAttempts:
                readNewest(of: candidates, skipped: skipped, attempt: attempt + 1, done)
            case .failure(let error):
                readNewest(of: candidates.dropLast(), skipped: skipped + [error], attempt: 1, done)
            }
        }
    }

    func write(_ catalog: Catalog, as name: CatalogName, _ done: @escaping ArchiveCompletion<Void>)
    {
        let key = keys.catalog(name)
        let isTaken = background.submit(to: .archiving) {
            let data = ObjectData(bytes: ArchiveSeal.seal(catalog.encoded, as: .catalog, key: key))
            store.put(key, data) { done($0.mapError { .store($0) }) }
        }
        if !isTaken { done(.failure(.busy)) }
    }

    func inBackground<Value: Sendable>(
        _ job: @escaping @Sendable () -> Result<Value, ArchiveError>,
        _ done: @escaping ArchiveCompletion<Value>
    ) {
        if !background.submit(to: .archiving, { done(job()) }) { done(.failure(.busy)) }
    }

    private static func decode(_ bytes: Bytes, _ key: String) -> Result<Catalog, ArchiveError> {
        Result { try Catalog(ArchiveSeal.open(bytes, as: .catalog, key: key)) }
            .mapError { $0 as? ArchiveError ?? .damaged(key: key, reason: "\($0)") }
    }
}

extension ArchiveError {
    var isMissingObject: Bool {
        if case .store(let error) = self { error.kind == .missing } else { false }
    }
}

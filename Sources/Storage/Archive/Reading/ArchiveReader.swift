package import ApusLogEngine
package import ApusObjectStorage
package import ApusPrimitives
package import ApusRecordFormat

/// Reads the archives in one object store. A process has one, so that its readers share a cache.
///
/// Every method may be called from any thread, and none blocks. Each answers under the one head that it is
/// given. A missing object is an error, and never means that there are no records.
package final class ArchiveReader: Sendable {
    package let store: any ObjectStore
    package let sizes: ArchiveSizes
    let world: World
    let after: ArchiveTimer
    private let cache: PartCache
    private let cacheBytes: Int

    /// - Parameters:
    ///   - cacheBytes: for parts in memory and for requests under way together.
    ///   - after: used only while a rate is set.
    package init(
        _ store: any ObjectStore, world: World, sizes: ArchiveSizes = ArchiveSizes(),
        cacheBytes: Int, after: @escaping ArchiveTimer
    ) {
        self.store = store
        self.world = world
        self.sizes = sizes
        self.after = after
        cache = PartCache(store, limit: cacheBytes, clock: world.clock, after: after)
        self.cacheBytes = cacheBytes
    }

    /// - Parameter bytesPerSecond: nil for no limit.
    package func setRate(bytesPerSecond: Int64?) {
        cache.transfers.setRate(bytesPerSecond: bytesPerSecond)
    }

    package var counts: TransferCounts {
        var counts = cache.transfers.counts
        counts.cachedBytes = Int64(cache.cost)
        return counts
    }

    // MARK: Records

    /// How many reads may load or hold records at a time. The more readers there are, the shorter their ranges.
    package var readLimit: Int {
        let range = min(max(cache.fairRangeBytes, sizes.rangeBytes / 4), sizes.rangeBytes)
        return max(cacheBytes / (2 * range), 2)
    }

    /// Completes before it returns if all that it needs is in memory. If the cache has room, it also loads the
    /// next range, and one more for a reader that has to wait.
    package func read(
        _ read: ArchiveRead, in archive: PartitionArchive,
        then: @escaping ArchiveCompletion<ArchiveSlice>
    ) {
        if let result = cached(read, in: archive) {
            readAhead(1, of: read.offset, in: archive)
            return then(result)
        }
        run(SliceQuery(read), in: archive) { [self] result in
            if case .success(let slice) = result {
                cache.readers.note(from: read.offset, upTo: slice.end, in: archive)
                readAhead(1, of: read.offset, in: archive)
            }
            then(result)
        }
        readAhead(1, of: read.offset, in: archive)
        // With more readers, their ranges would push each other out.
        if cache.transfers.weight <= 2 * sizes.rangeBytes {
            readAhead(2, of: read.offset, in: archive)
        }
    }

    /// The result of `read` if all that it needs is in memory. It loads nothing, but counts as a reader.
    package func cached(_ read: ArchiveRead, in archive: PartitionArchive)
        -> Result<ArchiveSlice, ArchiveError>?
    {
        var query = SliceQuery(read)
        var parts = ArchiveParts(archive, cache, rangeBytes: sizes.rangeBytes)
        do throws(Interruption) {
            let slice = try query.run(&parts)
            cache.readers.note(from: read.offset, upTo: slice.end, in: archive)
            return .success(slice)
        } catch {
            if case .failed(let error) = error { return .failure(error) }
            cache.readers.note(from: read.offset, upTo: nil, in: archive)
            return nil
        }
    }

    private func readAhead(_ distance: Int, of offset: Offset, in archive: PartitionArchive) {
        // Otherwise it would push out a range that is being read.
        guard distance <= cache.fairRangeBytes / sizes.rangeBytes else { return }
        run(ReadAhead(offset: offset, distance: distance), in: archive, isOptional: true) { _ in }
    }

    /// The archive's record with the lowest offset whose timestamp is at least `timestamp`.
    ///
    /// - Parameter bound: where the log takes over. No piece is loaded for the records from there on.
    package func offset(
        forTimestamp timestamp: Timestamp, below bound: Offset = Offset(.max),
        in archive: PartitionArchive,
        then: @escaping ArchiveCompletion<TimestampedOffset?>
    ) {
        run(TimeQuery(timestamp, below: bound), in: archive, on: .requests, then: then)
    }

    /// The first of the archive's records with the greatest timestamp.
    package func maxTimestamp(
        in archive: PartitionArchive, then: @escaping ArchiveCompletion<TimestampedOffset?>
    ) {
        run(MaxTimeQuery(), in: archive, on: .requests, then: then)
    }

    // MARK: Upkeep

    package func installation(
        of archive: PartitionArchive, then: @escaping ArchiveCompletion<ArchiveInstallation>
    ) {
        run(InstallationQuery(), in: archive, then: then)
    }

    /// The trim that retention asks for; nil if it would change nothing. Whole pieces go, oldest first. It
    /// also measures a head whose size is out of date. It does not need the store if the head shows that all pieces go.
    ///
    /// - Parameters:
    ///   - agesFromArrival: no piece is older than its upload. The head cannot show that.
    ///   - sizeLimit: how many bytes the archive must keep. It may be negative.
    package func trim(
        of archive: PartitionArchive, oldestKept: Timestamp?, agesFromArrival: Bool = false,
        sizeLimit: Int64?, then: @escaping ArchiveCompletion<ArchiveTrim?>
    ) {
        let query = TrimQuery(
            oldestKept: oldestKept, agesFromArrival: agesFromArrival, sizeLimit: sizeLimit)
        guard query.mayChange(archive.head) else { return then(.success(nil)) }
        if let trim = query.trimOfAll(archive.head) { return then(.success(trim)) }
        run(query, in: archive, then: then)
    }

    /// The objects without which the head could not be read.
    package func neededObjects(
        of archive: PartitionArchive, then: @escaping ArchiveCompletion<Set<ObjectName>>
    ) {
        run(NeededQuery(), in: archive, then: then)
    }

    /// Deletes the partition's objects that neither `base` nor any later head needs. Gives their number.
    ///
    /// An append adds only objects of its own version, so it is safe beside any upload.
    ///
    /// - Parameter spared: no object up to this version is deleted.
    package func sweep(
        base: PartitionArchive, above spared: Int64? = nil, then: @escaping ArchiveCompletion<Int>
    ) {
        neededObjects(of: base) { [store] result in
            switch result {
            case .failure(let error): then(.failure(error))
            // Objects that are put back may have its records, whatever their names.
            case .success(let needed) where needed.contains(where: \.isPlaceholder):
                then(.success(0))
            case .success(let needed):
                let isGarbage: @Sendable (String) -> Bool = { key in
                    guard let name = base.keys.object(ofKey: key)?.name else { return false }
                    return name.version <= base.head.version && name.version > spared ?? .min
                        && !needed.contains(name)
                }
                store.delete(prefix: base.prefix, where: isGarbage) {
                    then($0.mapError { .store($0) })
                }
            }
        }
    }

    // MARK: Running queries

    /// - Parameters:
    ///   - lane: for a query that decompresses. Any other runs on the thread that has its next part.
    ///   - isOptional: gives up if it needs a part that is being loaded.
    func run<Query: ArchiveQuery>(
        _ query: Query, in archive: PartitionArchive, on lane: BackgroundLane? = nil,
        isOptional: Bool = false, then: @escaping ArchiveCompletion<Query.Answer>
    ) {
        let parts = ArchiveParts(archive, cache, rangeBytes: sizes.rangeBytes)
        let paused = Locked<(query: Query, parts: ArchiveParts)?>((query, parts))
        Repetition.run { [self] again in
            let step: @Sendable () -> Void = { [self] in
                guard var state = paused.withLock({ $0.take() }) else { return }
                let request: PartRequest
                do throws(Interruption) {
                    return then(.success(try state.query.run(&state.parts)))
                } catch {
                    switch error {
                    case .failed(let error): return then(.failure(error))
                    case .needs(let needed): request = needed
                    }
                }
                paused.withLock { $0 = state }
                cache.load(request, isOptional: isOptional) { result in
                    switch result {
                    case .failure(let error): then(.failure(error))
                    case .success(let part):
                        paused.withLock { $0?.parts.hold(part, at: request.place) }
                        again()
                    }
                }
            }
            guard let lane else { return step() }
            if !world.background.submit(to: lane, step) { then(.failure(.busy)) }
        }
    }
}

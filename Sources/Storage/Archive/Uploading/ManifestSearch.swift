internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat

/// Looks for appends that the metadata has lost: the newest listed manifest that extends the head, and that
/// the log continues.
struct ManifestSearch: Sendable {
    let archive: PartitionArchive
    let log: LogListing

    /// Older ones end before the log begins, unless it is very long.
    private static let candidateLimit = 1024

    private struct Query: ArchiveQuery {
        let name: ObjectName

        func run(_ parts: inout ArchiveParts) throws(Interruption) -> Manifest {
            try parts.manifest(name)
        }
    }

    /// Gives the head that adopts it.
    func run(_ reader: ArchiveReader, then: @escaping ArchiveCompletion<ArchiveHead?>) {
        let add: @Sendable (inout Set<ObjectName>, ObjectPage.Entry) -> Void = { names, entry in
            guard let name = archive.keys.object(ofKey: entry.key)?.name else { return }
            if name.version > archive.head.version { names.insert(name) }
        }
        reader.store.reduce(prefix: archive.prefix, into: [], add) { result in
            switch result {
            case .failure(let error): then(.failure(.store(error)))
            case .success(let listed): choose(among: listed, reader, then)
            }
        }
    }

    private func choose(
        among listed: Set<ObjectName>, _ reader: ArchiveReader,
        _ then: @escaping ArchiveCompletion<ArchiveHead?>
    ) {
        let manifests = listed.filter { $0.kind == .manifest }
            .sorted { ($0.version, $0.token) < ($1.version, $1.token) }
        let candidates = Locked(Array(manifests.suffix(Self.candidateLimit)))
        Repetition.run { again in
            guard let name = candidates.withLock({ $0.popLast() }) else {
                return then(.success(nil))
            }
            reader.run(Query(name: name), in: archive) { result in
                switch result {
                case .failure(let error): if error.isLoss { again() } else { then(.failure(error)) }
                case .success(let manifest):
                    guard fits(manifest, listed) else { return again() }
                    // Its size is left to be measured.
                    let head = ArchiveHead(
                        archive: archive.head.archive, version: name.version, manifest: name.token,
                        start: max(archive.head.start, manifest.start), end: manifest.end,
                        lastEpoch: manifest.lastEpoch)
                    then(.success(head))
                }
            }
        }
    }

    private func fits(_ manifest: Manifest, _ listed: Set<ObjectName>) -> Bool {
        let head = archive.head
        let extendsHead =
            head.isEmpty || manifest.start >= head.end
            || manifest.epochs.epoch(of: head.end.advanced(by: -1)) == head.lastEpoch
        // A log that begins just there may not know the epoch before it.
        let epoch = log.epochs.epoch(of: manifest.end.advanced(by: -1))
        let isMet =
            log.segments[0].base <= manifest.end && manifest.end <= log.end
            && (epoch == manifest.lastEpoch || epoch == .none)
        // A sweep may be halfway through a manifest that was never committed.
        let isWhole = manifest.entries.allSatisfy {
            $0.version <= head.version || $0.isPlaceholder || listed.contains($0.name)
        }
        return manifest.end > head.nextOffset && extendsHead && isMet && isWhole
    }
}

internal import ApusObjectStorage

extension ArchiveUploads {
    /// Stores an object of a folder.
    ///
    /// A directory takes writes while its file system is not mounted, and the next mount hides them. So there an
    /// object counts only if the folder's identity is seen before and after it is written.
    func put(
        _ key: String, _ data: ObjectData, in folder: ArchiveKeys,
        then: @escaping ArchiveCompletion<Void>
    ) {
        guard reader.store is DirectoryObjectStore else { return put(key, data, then: then) }
        findIdentity(of: folder) { [self] before in
            guard case .success = before else { return then(before) }
            put(key, data) { [self] written in
                guard case .success = written else { return then(written) }
                findIdentity(of: folder, then: then)
            }
        }
    }

    private func findIdentity(of folder: ArchiveKeys, then: @escaping ArchiveCompletion<Void>) {
        reader.store.get(folder.identity, range: 0..<1) { result in
            then(result.map { _ in }.mapError { .store($0) })
        }
    }
}

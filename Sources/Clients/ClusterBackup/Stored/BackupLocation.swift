internal import ApusClient
internal import ApusObjectStorage
package import ApusPrimitives
package import ApusS3

/// Where a backup is: a directory, or a URL as `remote.storage.url` takes it.
package struct BackupLocation {
    package enum Use { case writing, pruning, reading }

    /// How long a bucket that has answered before may be away. A run that fails keeps none of its progress.
    private static let retryMilliseconds: Int64 = 120_000

    /// A directory's path, or a bucket's URL.
    package let path: String
    package let isBucket: Bool
    private let endpoints: S3Options.CredentialEndpoints

    package init(path: String, isBucket: Bool, endpoints: S3Options.CredentialEndpoints) {
        self.path = path
        self.isBucket = isBucket
        self.endpoints = endpoints
    }

    /// Runs `body` while the backup is open.
    ///
    /// - Parameter variables: the environment, for a bucket's credentials and for proxies.
    package func open<Value>(
        for use: Use, files: any FileSystem, variables: [String: String], note: (String) -> Void,
        _ body: (ClusterBackupDirectory) async throws -> Value
    ) async throws -> Value {
        if isBucket { return try await openBucket(for: use, variables, note, body) }
        let directory =
            switch use {
            case .writing: try ClusterBackupDirectory(writing: path, files)
            case .pruning: try ClusterBackupDirectory(pruning: path, files)
            case .reading: try ClusterBackupDirectory(reading: path, files)
            }
        defer { withExtendedLifetime(directory) {} }
        return try await body(directory)
    }

    private func openBucket<Value>(
        for use: Use, _ variables: [String: String], _ note: (String) -> Void,
        _ body: (ClusterBackupDirectory) async throws -> Value
    ) async throws -> Value {
        var options = S3Options()
        options.variables = variables
        options.credentialEndpoints = endpoints
        options.retryMilliseconds = Self.retryMilliseconds
        let world = World.posix(log: NoLog())
        let store = try S3Store(url: path, options: options, network: nil, world: world)
        defer { store.close() }
        try ClusterBackupDirectory.expectBackup(in: store, mayBeEmpty: use == .writing)
        let lock = use == .reading ? nil : try BucketLock(in: store)
        // A reader's key may have no right to write. The checksums still catch a file that changes.
        let lease = use == .reading ? BucketLease(in: store) : nil
        let renewal = Task.detached {
            while lock != nil || lease != nil {
                try await Task.sleep(for: .milliseconds(BucketLock.renewalMilliseconds))
                // The renewal before the next change reports a failure that lasts.
                try? lock?.renew()
                try? lease?.renew()
            }
        }
        defer {
            renewal.cancel()
            lock?.release()
            lease?.release()
        }
        let files = try BucketFiles(store, lock: lock)
        let value = try await body(ClusterBackupDirectory(files: files))
        if files.hasSparedRecords {
            note(
                "a restore is reading \(store.location), so no space was freed; the next backup or "
                    + "prune does that")
        }
        return value
    }
}

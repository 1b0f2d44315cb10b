internal import ApusArguments
internal import ApusClient
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusS3

/// Where the command line says that a backup is: a directory, or a URL as `remote.storage.url` takes it.
struct BackupLocation {
    enum Use { case writing, pruning, reading }

    static let options = [Option("--credentials-endpoints", "LIST")]
    static let help = """
        DIRECTORY may be a URL: s3://bucket/prefix, http[s]://host/bucket/prefix or
        file://path. The key comes from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY,
        a web identity or ~/.aws/credentials. --credentials-endpoints LIST also
        allows container, instance or both.
        """

    /// How long a bucket that has answered before may be away. A run that fails keeps none of its progress.
    private static let retryMilliseconds: Int64 = 120_000

    /// A directory's path, or a bucket's URL.
    let path: String
    let isBucket: Bool
    private let endpoints: S3Options.CredentialEndpoints

    init(_ options: Options) throws(UsageError) {
        let text = try options.operand("directory")
        if text.isEmpty { throw UsageError(reason: "which directory?") }
        let names = (options.text("--credentials-endpoints") ?? "").split(separator: ",")
        guard let endpoints = S3Options.CredentialEndpoints(names: names) else {
            throw UsageError(
                reason: "--credentials-endpoints: container, instance or both expected")
        }
        self.endpoints = endpoints
        let scheme = text.prefix { $0 != "/" }
        guard scheme.hasSuffix(":"), text[scheme.endIndex...].hasPrefix("//") else {
            (path, isBucket) = (text, false)
            return
        }
        let url: ObjectStoreURL
        do { url = try ObjectStoreURL(text) } catch { throw UsageError(reason: error.description) }
        switch url {
        case .directory(let directory): (path, isBucket) = (directory, false)
        case .bucket: (path, isBucket) = (text, true)
        }
    }

    /// Runs `body` while the backup is open. A file or an object that cannot be read or written ends it with `.io`.
    func open(
        for use: Use, _ session: ClusterSession,
        _ body: (ClusterBackupDirectory) async throws -> ExitCode
    ) async throws -> ExitCode {
        do {
            if isBucket { return try await openBucket(for: use, session, body) }
            let files = session.shell.files
            let directory =
                switch use {
                case .writing: try ClusterBackupDirectory(writing: path, files)
                case .pruning: try ClusterBackupDirectory(pruning: path, files)
                case .reading: try ClusterBackupDirectory(reading: path, files)
                }
            defer { withExtendedLifetime(directory) {} }
            return try await body(directory)
        } catch let error as FileError {
            session.note("\(error)")
            if use == .pruning, error.isNoSpace {
                session.note(
                    "pruning writes a new manifest first. Move one file of \(path)/records to another "
                        + "disk, prune, and move it back")
            }
            return .io
        } catch let error as ObjectStoreError {
            session.note("\(error)")
            return .io
        }
    }

    private func openBucket(
        for use: Use, _ session: ClusterSession,
        _ body: (ClusterBackupDirectory) async throws -> ExitCode
    ) async throws -> ExitCode {
        var options = S3Options()
        options.variables = session.shell.variables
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
        let code = try await body(ClusterBackupDirectory(files: files))
        if files.hasSparedRecords {
            session.note(
                "a restore is reading \(store.location), so no space was freed; the next backup or "
                    + "prune does that")
        }
        return code
    }
}

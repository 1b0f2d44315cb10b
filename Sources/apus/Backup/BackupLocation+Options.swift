internal import ApusArguments
internal import ApusClusterBackup
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusS3

extension BackupLocation {
    static let options = [Option("--credentials-endpoints", "LIST")]
    static let help = """
        DIRECTORY may be a URL: s3://bucket/prefix, http[s]://host/bucket/prefix or
        file://path. The key comes from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY,
        a web identity or ~/.aws/credentials. --credentials-endpoints LIST also
        allows container, instance or both.
        """

    init(_ options: Options) throws(UsageError) {
        let text = try options.operand("directory")
        if text.isEmpty { throw UsageError(reason: "which directory?") }
        let names = (options.text("--credentials-endpoints") ?? "").split(separator: ",")
        guard let endpoints = S3Options.CredentialEndpoints(names: names) else {
            throw UsageError(
                reason: "--credentials-endpoints: container, instance or both expected")
        }
        let scheme = text.prefix { $0 != "/" }
        guard scheme.hasSuffix(":"), text[scheme.endIndex...].hasPrefix("//") else {
            self.init(path: text, isBucket: false, endpoints: endpoints)
            return
        }
        let url: ObjectStoreURL
        do { url = try ObjectStoreURL(text) } catch { throw UsageError(reason: error.description) }
        switch url {
        case .directory(let directory):
            self.init(path: directory, isBucket: false, endpoints: endpoints)
        case .bucket: self.init(path: text, isBucket: true, endpoints: endpoints)
        }
    }

    /// Runs `body` while the backup is open. A file or an object that cannot be read or written ends it with `.io`.
    func open(
        for use: Use, _ session: ClusterSession,
        _ body: (ClusterBackupDirectory) async throws -> ExitCode
    ) async throws -> ExitCode {
        do {
            return try await open(
                for: use, files: session.shell.files, variables: session.shell.variables,
                note: session.note, body)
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
}

extension ClusterSession {
    var forBackups: BackupSession { BackupSession(cluster: cluster, note: note) }
}

package import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

extension ConnectPlugin<any SourceTask> {
    package static var fileSources: [Self] {
        [Self("org.apache.kafka.connect.file.FileStreamSourceConnector") { FileSource($0) }]
    }
}

extension ConnectPlugin<any SinkTask> {
    package static var fileSinks: [Self] {
        [Self("org.apache.kafka.connect.file.FileStreamSinkConnector") { FileSink($0) }]
    }
}

extension ConnectHost {
    /// Runs blocking calls on files. A full disk, a lack of descriptors and a device's error count as outages.
    nonisolated(nonsending) func withFiles<Success: Sendable>(
        _ body: @escaping @Sendable () throws -> Success
    ) async throws -> Success {
        do {
            return try await ConnectorWaits.during("the file system") {
                try await runtime.offloading(body)
            }
        } catch let error as FileError {
            throw ConnectError(
                error.isShortage || error.isUnreadable ? .outage : .failure, "\(error)")
        }
    }

    /// Whether the file exists. It throws for anything but a regular file, because opening a pipe may block for ever.
    func hasRegularFile(_ path: String) throws -> Bool {
        guard let kind = try runtime.world.files.attributes(path)?.kind else { return false }
        if kind == .file { return true }
        throw ConnectError(
            .failure,
            "\(path) is \(kind == .directory ? "a directory" : "a pipe or a device"); set file to a regular file"
        )
    }
}

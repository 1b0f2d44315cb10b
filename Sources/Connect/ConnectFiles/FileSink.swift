internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Appends each record's value as a line to a file, or to standard output. Each is written at least once.
///
/// Bound: it holds `heldBytes` of lines, and one more line.
final class FileSink: SinkTask {
    private static let heldBytes = 4 << 20
    private static let lockPauseMilliseconds: Int64 = 10
    private static let lockAttempts = 1000

    private let host: ConnectHost
    /// nil for standard output.
    private let file: AppendedFile?
    private var lines: [UInt8] = []
    private var offsets: [EventPartition: Int64] = [:]

    init(_ settings: SettingsReader) {
        host = settings.host
        let isConfined = host.confinement != nil
        let path = settings.path(
            "file", isRequired: isConfined,
            "The file that gets the lines. Without it, apus connect run writes to standard output.")
        file = path.flatMap {
            $0 == "/dev/stdout" && !isConfined ? nil : AppendedFile(path: $0, host: settings.host)
        }
    }

    func open(_ partitions: [EventPartition], _ context: any ConnectorContext) async throws
        -> [EventPartition: Int64]
    {
        lines = []
        offsets = [:]
        // So that a wrong path shows at once, and a torn line goes.
        try await writeLines()
        return [:]
    }

    func write(_ records: [ConnectRecord], of partition: EventPartition, upTo next: Int64)
        async throws
    {
        for record in records {
            if case .bytes(let bytes) = record.value.value, record.value.schema?.logical == nil {
                lines += bytes.array
            } else {
                lines += record.value.javaText.utf8
            }
            lines.append(UInt8(ascii: "\n"))
            if lines.count >= Self.heldBytes { try await writeLines() }
        }
        offsets[partition] = next
    }

    func flush() async throws -> [EventPartition: Int64] {
        if !lines.isEmpty { try await writeLines() }
        return exchange(&offsets, with: [:])
    }

    func close() async {}

    private func writeLines() async throws {
        let bytes = Bytes(exchange(&lines, with: []))
        guard let file else {
            return try await host.withFiles {
                if let error = PosixProcess.write(bytes, to: .output) { throw error }
            }
        }
        for _ in 0..<Self.lockAttempts {
            if try await host.withFiles({ try file.append(bytes) }) { return }
            try await host.runtime.sleep(milliseconds: Self.lockPauseMilliseconds)
        }
        throw ConnectError(.outage, "another program keeps \(file.path) locked")
    }
}

internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives

/// Sends each line of a file as a string without a key, and waits for more.
final class FileSource: SourceTask {
    private static let pollMilliseconds: Int64 = 200
    /// After so many polls it says that the last line has no end.
    private static let patientPolls = 10

    private let path: String
    private let topic: String

    init(_ settings: SettingsReader) {
        if !settings.has("file") {
            settings.refuse("file", "name the file to read; standard input is not supported")
        }
        path = settings.path("file", isRequired: true, "The file whose lines are read.") ?? ""
        topic = settings.requiredText("topic", "The topic that gets the lines.")
        if topic.contains(",") { settings.refuse("topic", "it must be one topic, not a list") }
        settings.ignore("batch.size")
    }

    private var partition: JSONValue { ["filename": .string(path)] }

    func check(_ offsets: SourceOffsets) throws {
        for entry in offsets.entries {
            guard entry.partition["filename"]?.text != nil else {
                throw ConnectError(.settings, "the partition must be like {\"filename\":\"a.txt\"}")
            }
            _ = try FilePosition(entry.offset)
        }
    }

    func read(
        after offsets: SourceOffsets, into output: any SourceOutput, _ context: any ConnectorContext
    ) async throws {
        var offsets = offsets
        let start = try offsets[partition].map(FilePosition.init) ?? FilePosition()
        var file = FollowedFile(path, after: start, host: context.host)
        var missingPolls = 0
        var partialPolls = 0
        while true {
            try Task.checkCancellation()
            let finding: FollowedFile.Finding
            (file, finding) = try await context.host.withFiles { [file] in
                var file = file
                let finding = try file.step()
                return (file, finding)
            }
            context.noteConnected()
            switch finding {
            case .lines(let window):
                missingPolls = 0
                partialPolls = 0
                try await send(window, &offsets, into: output)
                continue
            case .replaced(let offset):
                context.warn(
                    "\(path) was truncated or replaced after \(offset.counted("byte")), so it is read from its start"
                )
                offsets[partition] = FilePosition().json
                try await output.send(upTo: offsets)
                continue
            case .missing:
                if missingPolls == 0 { context.warn("waiting for \(path), which does not exist") }
                missingPolls += 1
            case .waiting(let hasPartialLine):
                missingPolls = 0
                partialPolls = hasPartialLine ? partialPolls + 1 : 0
                if partialPolls == Self.patientPolls {
                    context.warn("the last line of \(path) is sent once a line break follows it")
                }
            }
            try await context.host.runtime.sleep(milliseconds: Self.pollMilliseconds)
        }
    }

    private func send(
        _ window: FileWindow, _ offsets: inout SourceOffsets, into output: any SourceOutput
    ) async throws {
        for line in window.lines {
            do { try await add(line, to: output) } catch let error as ConnectError
                where error.kind == .failure
            {
                // The lines before it are passed on, so that the offset shows the line that has stopped the connector.
                offsets[partition] = window.position(at: line.offset).json
                try await output.send(upTo: offsets)
                throw error
            }
            if output.isFull, let next = window.lines.first(where: { $0.offset > line.offset }) {
                offsets[partition] = window.position(at: next.offset).json
                try await output.send(upTo: offsets)
            }
        }
        offsets[partition] = window.end.json
        try await output.send(upTo: offsets)
    }

    private func add(_ line: FileWindow.Line, to output: any SourceOutput) async throws {
        if !line.isTooLong, let text = line.content.text {
            return try await output.add(
                ConnectRecord(topic: topic, value: ConnectDatum(.string, .string(text))))
        }
        let fault =
            line.isTooLong
            ? "is longer than \(FileWindow.mostLineBytes >> 20) MiB"
            : "is not UTF-8; save the file as UTF-8"
        try await output.reject(
            ConnectRecord(
                topic: topic, value: ConnectDatum(ConnectSchema(.bytes), .bytes(line.content))),
            because: "the line at byte \(line.offset) of \(path) \(fault)")
    }
}

internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Follows whichever file has a path. Its calls block.
///
/// It keeps the file open, and reads it to its end before it turns to another of the same name. Files are told apart by
/// their content, so a copy with more lines, as an editor saves it, counts as the same file.
struct FollowedFile: Sendable {
    enum Finding: Sendable {
        case lines(FileWindow)
        case missing
        /// There is nothing new, except perhaps a line without its end.
        case waiting(hasPartialLine: Bool)
        /// Reading begins again at the start.
        case replaced(after: Int)
    }

    private let path: String
    private let host: ConnectHost
    private var position: FilePosition
    private var file: (any File)?
    /// Whether the last step has found another file. An editor may still be writing it, or a program its predecessor.
    private var hasDoubted = false

    init(_ path: String, after position: FilePosition, host: ConnectHost) {
        self.path = path
        self.position = position
        self.host = host
    }

    mutating func step() throws -> Finding {
        let hadDoubted = exchange(&hasDoubted, with: false)
        let held = try file.flatMap { try FileWindow.read($0, after: position) }
        if let held, held.hasAdvanced { return advance(by: held) }
        guard let named = try open() else { return .missing }
        let partial = held?.rest ?? .empty
        if let window = try FileWindow.read(named, after: position),
            try Self.has(partial, at: position.offset, named)
        {
            // The held file may have grown and lost its name since it was read.
            if let file, held != nil, try file.size() > named.size() {
                return .waiting(hasPartialLine: false)
            }
            file = named
            return window.hasAdvanced
                ? advance(by: window) : .waiting(hasPartialLine: !window.rest.isEmpty)
        }
        // After a rotation, a program writes to the old file until it opens the new one.
        if held != nil, try named.size() == 0 { return .waiting(hasPartialLine: false) }
        guard hadDoubted else {
            hasDoubted = true
            return .waiting(hasPartialLine: false)
        }
        if let file, let last = try FileWindow.read(file, after: position, isFinal: true),
            last.hasAdvanced
        {
            return advance(by: last)
        }
        file = named
        return .replaced(after: exchange(&position, with: FilePosition()).offset)
    }

    private mutating func advance(by window: FileWindow) -> Finding {
        position = window.end
        return .lines(window)
    }

    private func open() throws -> (any File)? {
        let allowed = try host.allowedPath(path)
        guard try host.hasRegularFile(allowed) else { return nil }
        do throws(FileError) { return try host.runtime.world.files.open(allowed, .read) } catch {
            if error.isMissing { return nil }
            throw error
        }
    }

    private static func has(_ bytes: Bytes, at offset: Int, _ file: any File) throws -> Bool {
        try file.size() >= offset + bytes.count
            && file.read(count: bytes.count, at: offset) == bytes
    }
}

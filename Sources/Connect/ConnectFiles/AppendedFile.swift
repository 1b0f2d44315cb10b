internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Appends lines to whichever file has a path, under the file's lock. Its calls block.
///
/// While it writes, a hidden note beside the file names the range. If the process is killed, the note shows that a last
/// line without an end is its own, which the next append removes. Any other such line is kept, and gets an end.
struct AppendedFile: Sendable {
    private static let lineFeed = UInt8(ascii: "\n")

    let path: String
    let host: ConnectHost

    private var files: any FileSystem { host.runtime.world.files }

    /// Creates the file if it is missing. The lines are durable when it returns true.
    ///
    /// - Returns: false, with nothing written, if another writer has the lock or the file is being rotated.
    func append(_ lines: Bytes) throws -> Bool {
        let allowed = try host.allowedPath(path)
        _ = try host.hasRegularFile(allowed)
        let file = try files.openExport(allowed)
        guard let lock = try files.lock(opened: file) else { return false }
        defer { withExtendedLifetime(lock) {} }
        // The path leads to another file if a rotation came between opening and locking.
        guard try files.attributes(allowed)?.size == file.size() else { return false }
        let note = Self.note(beside: allowed)
        try removeTornLine(of: file, by: note)
        if lines.isEmpty { return true }

        let size = try file.size()
        let lacksEnd = try size > 0 && file.read(count: 1, at: size - 1)[0] != Self.lineFeed
        let range = "\(size) \(size + lines.count + (lacksEnd ? 1 : 0))"
        // A directory may be closed to the process although the file is not. A torn line then stays.
        try? files.open(host.allowedPath(note), .replace).write(Bytes(range), at: 0)
        do {
            try file.write(lacksEnd ? [Bytes("\n"), lines] : [lines], at: size)
            try file.synchronize()
        } catch {
            if (try? file.truncate(to: size)) != nil { try? files.remove(note) }
            throw error
        }
        try? files.remove(note)
        if size == 0 { try files.synchronizeName(ofExisting: allowed) }
        return true
    }

    private static func note(beside path: String) -> String {
        let name = path.utf8.reversed().prefix { $0 != UInt8(ascii: "/") }.count
        return String(decoding: path.utf8.dropLast(name), as: UTF8.self) + "."
            + String(decoding: path.utf8.suffix(name), as: UTF8.self) + ".appending"
    }

    private func removeTornLine(of file: any File, by note: String) throws {
        guard (try? files.attributes(note))?.kind == .file else { return }
        let text = (try? files.readAll(host.allowedPath(note), limit: 64))?.text ?? ""
        let bounds = text.split(separator: " ").compactMap { Int($0) }
        var end = try file.size()
        if bounds.count == 2, bounds[0] >= 0, bounds[0] < end, end < bounds[1] {
            while end > bounds[0] {
                let count = min(end - bounds[0], 64 << 10)
                let last = try file.read(count: count, at: end - count).array.lastIndex(
                    of: Self.lineFeed)
                end -= count - (last.map { $0 + 1 } ?? 0)
                if last != nil { break }
            }
            try file.truncate(to: end)
        }
        try? files.remove(note)
    }
}

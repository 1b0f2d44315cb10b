internal import ApusPrimitives

/// A file beside the metadata log that holds disk space for it. With that space a node whose disk is
/// full can still vote, register, and learn that a topic was deleted.
///
/// Space is released in small steps, and only when a write needs it, because partitions would take
/// any surplus. The file's content means nothing, and Kafka ignores it.
struct MetadataReserve: Sendable {
    static let fileName = "apus-reserve"
    private static let size = 4 << 20
    /// Bytes released for the first retry of a write. Each further retry doubles it.
    private static let firstStep = 16 << 10

    /// The metadata log's.
    let directory: String
    let files: any FileSystem

    private var path: String { "\(directory)/\(Self.fileName)" }

    /// Runs `write`, and retries it with released space while the disk is full and the reserve lasts.
    ///
    /// - Parameter write: must leave nothing half done if it fails for lack of space.
    func spend<Failure>(
        on write: () throws(Failure) -> Void, if isNoSpace: (Failure) -> Bool
    ) throws(Failure) {
        var step = Self.firstStep
        while true {
            do throws(Failure) { return try write() } catch {
                guard isNoSpace(error), release(step) else { throw error }
                step = min(2 * step, Self.size)
            }
        }
    }

    /// Returns false if nothing is left.
    @discardableResult
    func release(_ bytes: Int = firstStep) -> Bool {
        guard let file = try? files.open(path, .readWrite), let size = try? file.size(), size > 0
        else { return false }
        return (try? file.truncate(to: max(size - bytes, 0))) != nil
    }

    /// Grows the file to its full size, unless the disk is short of space. Blocks.
    func refill() {
        let held = (try? files.attributes(path))?.size ?? 0
        guard held < Self.size, let free = try? files.capacity(directory).free,
            free >= 2 * Self.size
        else { return }
        // Not synced: what a power cut takes is written again after the start.
        try? files.open(path, .create)
            .write(Bytes([UInt8](repeating: 0, count: Self.size - held)), at: held)
    }
}

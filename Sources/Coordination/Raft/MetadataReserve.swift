package import ApusPrimitives

/// A file beside the metadata log that holds disk space for it. With that space a node whose disk is
/// full can still vote, register, and learn that a topic was deleted.
///
/// Space is released in small steps, and only when a write needs it, because partitions would take
/// any surplus. The file's content means nothing, and Kafka ignores it.
package struct MetadataReserve: Sendable {
    package static let fileName = "apus-reserve"
    private static let size = 4 << 20
    /// Bytes released for the first retry of a write. Each further retry doubles it.
    private static let firstStep = 16 << 10
    /// Bytes for a clean shutdown. They are lent only from a reserve that is at least half full.
    private static let loan = 1 << 20
    /// With less free space than this, partitions could fill the disk before the first refill.
    private static let scarceBytes = 1 << 30
    /// The content repeats after this many bytes, which is what Btrfs and ZFS compress at a time.
    private static let noisePeriod = 128 << 10

    /// The metadata log's.
    package let directory: String
    package let files: any FileSystem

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

    /// Runs `close` with some of the reserve released if the disk is nearly full, so that checkpoints and
    /// the clean-shutdown marker find room. Takes back what is left: no partition writes meanwhile.
    package func lend<Result>(to close: () -> Result) -> Result {
        guard let free = try? files.capacity(directory).free, free < Self.loan,
            let held = (try? files.attributes(path))?.size, held >= Self.size / 2,
            release(Self.loan)
        else { return close() }
        defer {
            let content = Self.noise(count: Self.loan)
            // In steps, because a write that does not fit may leave nothing.
            for start in stride(from: 0, to: Self.loan, by: Self.firstStep) {
                let (piece, position) = (
                    content.slice(start..<start + Self.firstStep), held - Self.loan + start
                )
                if (try? files.open(path, .readWrite).write(piece, at: position)) == nil { break }
            }
        }
        return close()
    }

    /// Returns false if nothing is left.
    @discardableResult
    package func release(_ bytes: Int = firstStep) -> Bool {
        guard let file = try? files.open(path, .readWrite), let size = try? file.size(), size > 0
        else { return false }
        return (try? file.truncate(to: max(size - bytes, 0))) != nil
    }

    /// Call this at a start, before partitions write. On a disk with much room it writes nothing, so
    /// the start does not wait for it. Blocks.
    package func refillIfSpaceIsScarce() {
        if let free = try? files.capacity(directory).free, free < Self.scarceBytes { refill() }
    }

    /// Grows the file towards its full size, and leaves at least as much free as the file holds. Blocks.
    func refill() {
        let held = (try? files.attributes(path))?.size ?? 0
        guard held < Self.size, let free = try? files.capacity(directory).free else { return }
        let count = min(Self.size - held, (free - held) / 2)
        guard count > 0 else { return }
        // Not synced: what a power cut takes is written again after the start.
        try? files.open(path, .create).write(Self.noise(count: count), at: held)
    }

    /// Bytes that a compressing file system has to store in full. Zeros would take no space there.
    private static func noise(count: Int) -> Bytes {
        var block = ByteWriter(capacity: noisePeriod)
        var word: UInt64 = 0x9e37_79b9_7f4a_7c15
        for _ in 0..<noisePeriod / 8 {
            // Xorshift.
            word ^= word << 13
            word ^= word >> 7
            word ^= word << 17
            block.write(Int64(bitPattern: word))
        }
        let period = block.finish()
        var all = ByteWriter(capacity: count)
        for start in stride(from: 0, to: count, by: noisePeriod) {
            all.write(raw: period.slice(0..<min(noisePeriod, count - start)))
        }
        return all.finish()
    }
}

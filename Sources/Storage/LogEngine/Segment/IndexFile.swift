internal import ApusPrimitives

/// An index file: sorted entries of one size, searched with `pread`.
///
/// Up to 256 new entries wait in memory. They need not survive a crash, because recovery rebuilds them
/// from the log. They are in the file after `writePending`, and durable after a sync.
struct IndexFile<Entry: IndexEntry>: Sendable {
    /// Entries that may wait in memory.
    static var pendingLimit: Int { 256 }
    /// Entries that a search reads at a time.
    private static var block: Int { 512 }

    let path: String
    private var file: (any File)?
    /// The number of entries in the file; nil until it has been read.
    private var stored: Int?
    /// The last entry in the file, if known.
    private var newest: Entry?
    private var pending: [Entry] = []
    /// The file has changed since the last sync.
    private(set) var needsSync = false

    /// An index whose file, if it has one, is read at first use.
    ///
    /// - Parameter count: the entries in the file. With it, a file that has lost some fails to be read.
    init(path: String, count: Int? = nil) {
        self.path = path
        stored = count
    }

    /// An index known to have no file yet.
    init(newAt path: String) {
        self.path = path
        stored = 0
    }

    // MARK: Reading

    /// The number of entries in the file; nil if it has not been read.
    var knownCount: Int? { stored }
    var storedBytes: Int? { stored.map { $0 * Entry.size } }

    /// The number of entries. A partial one at the end does not count.
    mutating func count(_ files: @autoclosure () -> any FileSystem) throws(FileError) -> Int {
        if let stored { return stored + pending.count }
        return try storedCount(files()) + pending.count
    }

    private mutating func storedCount(_ files: any FileSystem) throws(FileError) -> Int {
        if let stored { return stored }
        let size = try files.attributes(path)?.size ?? 0
        var count = size / Entry.size
        if count > 0 {
            let file = try opened(files)
            count = try Entry.countBeforeZeros(in: file, of: count)
            // Zeros after new entries would look like entries that are out of order.
            if count < size / Entry.size {
                needsSync = true
                try file.truncate(to: count * Entry.size)
            }
        }
        stored = count
        return count
    }

    mutating func last(_ files: any FileSystem) throws(FileError) -> Entry? {
        if let last = pending.last { return last }
        return try lastStored(files)
    }

    private mutating func lastStored(_ files: any FileSystem) throws(FileError) -> Entry? {
        if let newest { return newest }
        let count = try storedCount(files)
        if count > 0 { newest = try entry(count - 1, files) }
        return newest
    }

    /// Creates the file if it is missing.
    mutating func opened(_ files: any FileSystem) throws(FileError) -> any File {
        if let file { return file }
        let opened = try files.open(path, .create)
        file = opened
        return opened
    }

    private mutating func entry(_ number: Int, _ files: any FileSystem) throws(FileError) -> Entry {
        let bytes = try opened(files).read(count: Entry.size, at: number * Entry.size)
        return Entry(from: bytes, at: 0)
    }

    /// The place in the index where a condition turns false.
    struct Split {
        /// The number of entries before that place.
        let count: Int
        /// The last entry for which the condition is true.
        let below: Entry?
        /// The first entry for which it is false.
        let above: Entry?
    }

    /// The last entry for which `isAtOrBelow` is true. The parameters are those of `split`.
    mutating func floor(
        _ files: any FileSystem, share: (Entry) -> Double = { _ in 0.5 },
        where isAtOrBelow: (Entry) -> Bool
    ) throws(FileError) -> Entry? {
        try split(files, share: share, where: isAtOrBelow).below
    }

    /// Finds the first entry for which `isBelow` is false. It must be false for all later entries too.
    ///
    /// - Parameter share: given the last entry, estimates the fraction of entries for which `isBelow`
    ///   is true. With a good estimate, the search takes one read.
    mutating func split(
        _ files: any FileSystem, share: (Entry) -> Double = { _ in 0.5 },
        where isBelow: (Entry) -> Bool
    ) throws(FileError) -> Split {
        let stored = try storedCount(files)
        if let first = pending.first, isBelow(first) {
            let number = pending.firstIndex { !isBelow($0) } ?? pending.count
            return Split(
                count: stored + number, below: pending[number - 1],
                above: number < pending.count ? pending[number] : nil)
        }
        var (low, high) = (0, stored)
        var below: Entry?
        var above = pending.first
        var probe = stored / 2
        var reach = Self.block / 2
        if stored > Self.block, let last = try lastStored(files) {
            probe = Int(Double(stored) * min(max(share(last), 0), 1))
        }
        while low < high {
            // Reading a few hundred entries costs no more than reading one.
            let start = min(max(probe - Self.block / 2, low), max(high - Self.block, low))
            let count = min(Self.block, high - start)
            let entries = try opened(files).read(
                count: count * Entry.size, at: start * Entry.size)
            var (first, end) = (start, start + count)
            while first < end {
                let middle = first + (end - first) / 2
                let entry = Entry(from: entries, at: (middle - start) * Entry.size)
                if isBelow(entry) {
                    below = entry
                    first = middle + 1
                } else {
                    above = entry
                    end = middle
                }
            }
            if first > start { low = first }
            if first < start + count { high = first }
            // Look close to the estimate first, in growing steps, and then bisect.
            let middle = low + (high - low) / 2
            probe = first > start ? min(low + reach, middle) : max(high - reach, middle)
            reach *= 8
        }
        return Split(count: low, below: below, above: above)
    }

    /// Visits the entries from number `first` on, until `visit` returns false. It reads one block at a
    /// time.
    mutating func walk(
        _ files: any FileSystem, from first: Int, _ visit: (Entry) -> Bool
    ) throws(FileError) {
        let stored = try storedCount(files)
        var number = first
        while number < stored {
            let count = min(Self.block, stored - number)
            let bytes = try opened(files).read(
                count: count * Entry.size, at: number * Entry.size)
            for place in 0..<count {
                if !visit(Entry(from: bytes, at: place * Entry.size)) { return }
            }
            number += count
        }
        for entry in pending.dropFirst(number - stored) where !visit(entry) { return }
    }

    /// Whether the file holds only whole entries that are in order and satisfy `isPlausible`.
    mutating func isSound(
        _ files: any FileSystem, where isPlausible: (Entry) -> Bool
    ) throws(FileError) -> Bool {
        guard (try files.attributes(path)?.size ?? 0) % Entry.size == 0 else { return false }
        var last: Entry?
        var isSound = true
        try walk(files, from: 0) { entry in
            isSound = isPlausible(entry) && last.map { entry.mayFollow($0) } ?? true
            last = entry
            return isSound
        }
        return isSound
    }

    /// The leading entries that are in order and satisfy `isTrusted`. After a crash only these are
    /// used. A file larger than `limit` bytes is not used at all.
    mutating func trustedPrefix(
        _ files: any FileSystem, limit: Int, where isTrusted: (Entry) -> Bool
    ) throws(FileError) -> (count: Int, last: Entry?) {
        let count = try storedCount(files)
        guard count > 0, count * Entry.size <= limit else { return (0, nil) }
        let bytes = try opened(files).read(count: count * Entry.size, at: 0)
        var last: Entry?
        for number in 0..<count {
            let entry = Entry(from: bytes, at: number * Entry.size)
            if !isTrusted(entry) { return (number, last) }
            if let last, !entry.mayFollow(last) { return (number, last) }
            last = entry
        }
        return (count, last)
    }

    // MARK: Writing

    mutating func append(_ entry: Entry) { pending.append(entry) }

    var pendingCount: Int { pending.count }
    var lastPending: Entry? { pending.last }
    /// The pending entries should be written now.
    var isPendingFull: Bool { pending.count >= Self.pendingLimit }

    /// Writes the pending entries. The file exists afterwards, even if it is empty.
    mutating func writePending(_ files: any FileSystem) throws(FileError) {
        let count = try storedCount(files)
        let file = try opened(files)
        if pending.isEmpty { return }
        var writer = ByteWriter(capacity: pending.count * Entry.size)
        for entry in pending { entry.write(into: &writer) }
        needsSync = true
        do throws(FileError) {
            try file.write(writer.finish(), at: count * Entry.size)
        } catch {
            // Remove what was written, or stale entries could show up after later ones.
            try file.truncate(to: count * Entry.size)
            throw error
        }
        stored = count + pending.count
        newest = pending.last
        pending.removeAll()
    }

    /// Writes and syncs the file, renames it, and returns the index under its new name. The caller syncs the directory.
    mutating func publish(as path: String, _ files: any FileSystem) throws(FileError) -> IndexFile {
        try writePending(files)
        try fileToSynchronize(files)?.synchronize()
        try files.rename(self.path, to: path)
        return IndexFile(path: path, count: stored)
    }

    /// Keeps only the first `count` entries, in memory and in the file. A partial entry is removed too.
    mutating func truncate(_ files: any FileSystem, keeping count: Int) throws(FileError) {
        let before = try storedCount(files)
        pending.removeLast(max(pending.count - max(count - before, 0), 0))
        stored = min(before, count)
        newest = nil
        let size = min(before, count) * Entry.size
        if try files.attributes(path)?.size == size { return }
        needsSync = true
        try opened(files).truncate(to: size)
    }

    /// Drops the trailing entries that do not satisfy `isKept`.
    mutating func truncate(
        _ files: any FileSystem, where isKept: (Entry) -> Bool
    ) throws(FileError) {
        while let last = pending.last, !isKept(last) { pending.removeLast() }
        if !pending.isEmpty { return }
        var count = try storedCount(files)
        while count > 0, !isKept(try entry(count - 1, files)) { count -= 1 }
        try truncate(files, keeping: count)
    }

    /// Creates the file if it is missing.
    mutating func createFile(_ files: any FileSystem) throws(FileError) {
        if stored == 0 { _ = try opened(files) }
    }

    /// The file, if it has to be synced.
    mutating func fileToSynchronize(_ files: any FileSystem) throws(FileError) -> (any File)? {
        needsSync ? try opened(files).holding() : nil
    }

    mutating func markUnsynced() { needsSync = true }

    /// Call this just before the file is synced.
    mutating func noteSync() {
        if needsSync { file?.noteSynchronization() }
        needsSync = false
    }

    var isOpen: Bool { file != nil }

    /// Closes the descriptor. Pending entries stay in memory.
    mutating func closeFile() { file = nil }
}

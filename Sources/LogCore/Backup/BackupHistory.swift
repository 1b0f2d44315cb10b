internal import ApusPrimitives

/// The file `apus-backup-history`: the backups that a store descends from. It may replace only those.
///
/// Backups are numbered across all directories. Each opening of the store makes its own under a new random
/// *branch*, so two copies of a store never give one the same name. The name is the `BackupManifest.run`.
/// The file has one line for each branch, with the name of its last backup. It is on disk before that backup
/// begins, and is a part of it.
///
/// Bound: the last `limit` branches.
struct BackupHistory {
    static let fileName = "apus-backup-history"
    private static let limit = 1000

    /// The high half of each is a branch, and the low half a number. The numbers ascend.
    private var runs: [UUID128] = []

    /// A line that is damaged is left out, so its backups are kept.
    init(in directory: String, _ files: any FileSystem) throws(FileError) {
        let path = directory + "/" + Self.fileName
        guard try files.attributes(path) != nil else { return }
        let text = try files.readAll(path, limit: 1 << 20).text ?? ""
        runs = text.split(separator: "\n").compactMap { UUID128($0) }
    }

    var encoded: Bytes { Bytes(runs.map { "\($0)\n" }.joined()) }

    /// Whether the store has all that the backup had; nil if the names do not tell.
    func descends(from backup: BackupManifest) -> Bool? {
        guard backup.entries[Self.fileName] != nil else { return nil }
        let run = backup.run
        if runs.contains(where: { $0.high == run.high && $0.low >= run.low }) { return true }
        return runs.count >= Self.limit && run.low < runs[0].low ? nil : false
    }

    /// Adds the next backup, and returns its name.
    mutating func advance(on branch: UInt64) -> UUID128 {
        let run = UUID128(high: branch, low: (runs.last?.low ?? 0) &+ 1)
        if runs.last?.high == branch { runs.removeLast() }
        runs = runs.suffix(Self.limit - 1) + [run]
        return run
    }
}

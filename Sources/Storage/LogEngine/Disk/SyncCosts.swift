/// Chooses between syncing each file and syncing the whole file system, by their measured costs.
///
/// It starts with the costs of a fast disk, where `syncfs` is cheaper from four files on. It then
/// learns, because `syncfs` also waits for the data of other processes. The estimate of the unused way
/// decays, so that way is tried again eventually. Such tries take about a sixteenth of the time.
struct SyncCosts: Sendable {
    /// Moving averages, in nanoseconds.
    private var eachFile: Int64 = 200_000
    private var fileSystem: Int64 = 700_000

    /// Each measurement moves its average by this fraction (1/n) of the difference.
    private static let learning: Int64 = 4
    /// This fraction (1/n) of a sync's time is subtracted from the other way's estimate.
    private static let credit: Int64 = 64

    func prefersFileSystem(toFiles count: Int) -> Bool {
        let (files, overflow) = eachFile.multipliedReportingOverflow(by: Int64(count))
        return count > 1 && (overflow || files > fileSystem)
    }

    /// Learns from a sync of `count` files. A duration of zero is ignored.
    mutating func note(files count: Int, nanoseconds: Int64) {
        guard count > 0, nanoseconds > 0 else { return }
        eachFile += (nanoseconds / Int64(count) - eachFile) / Self.learning
        if count > 1 { fileSystem -= min(nanoseconds, fileSystem) / Self.credit }
    }

    mutating func note(fileSystem nanoseconds: Int64, insteadOfFiles count: Int) {
        guard count > 0, nanoseconds > 0 else { return }
        fileSystem += (nanoseconds - fileSystem) / Self.learning
        eachFile -= min(nanoseconds / Int64(count), eachFile) / Self.credit
    }
}

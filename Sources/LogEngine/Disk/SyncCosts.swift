/// Chooses between a sync of each file and one of the whole file system, by what each has cost.
///
/// Starts from what a fast disk takes, where one `syncfs` is the cheaper from four files on. Then it
/// learns, because a whole file system's sync waits for other processes' data too. The way that is not
/// taken is credited a share of the time that the other takes, so it is tried again in the end, and such
/// tries take about a sixteenth of the time, however slow they are.
struct SyncCosts: Sendable {
    /// Nanoseconds, as sliding averages.
    private var eachFile: Int64 = 200_000
    private var fileSystem: Int64 = 700_000

    /// An average moves by one part in so many towards what is measured.
    private static let learning: Int64 = 4
    /// One part in so many of a sync's time is credited to the other way.
    private static let credit: Int64 = 64

    func prefersFileSystem(toFiles count: Int) -> Bool {
        let (files, overflow) = eachFile.multipliedReportingOverflow(by: Int64(count))
        return count > 1 && (overflow || files > fileSystem)
    }

    /// Learns from a sync of `count` files. A clock that stood still teaches nothing.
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

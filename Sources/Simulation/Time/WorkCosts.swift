/// How long work takes on a simulated machine, in nanoseconds.
///
/// It is slow: a little of it takes as long as much does on a real machine, so a run shows with small
/// tables and files what large ones would do there.
package struct WorkCosts: Sendable {
    /// For each timer that fires.
    package var timer: Int64 = 0
    /// For each byte that is received or sent.
    package var carriedByte: Int64 = 0
    /// For each byte that is written to a file.
    package var writtenByte: Int64 = 0
    /// For each sync of a file or directory.
    package var sync: Int64 = 0
    /// For each byte of the large pieces of memory that a loop asks for. Mostly somebody copies a
    /// table.
    package var allocatedByte: Int64 = 0

    /// Nothing takes time.
    package static let none = WorkCosts()

    package static let machine = {
        var costs = WorkCosts()
        costs.timer = 20_000
        costs.carriedByte = 50
        costs.writtenByte = 1000
        costs.sync = 500_000
        costs.allocatedByte = 100
        return costs
    }()

    /// As `machine`, but memory costs nothing. Which thread makes a table of Swift's runtime grow depends on what
    /// the process has run before, and a race must be replayed exactly.
    static let interleaved = {
        var costs = machine
        costs.allocatedByte = 0
        return costs
    }()

    package init() {}
}

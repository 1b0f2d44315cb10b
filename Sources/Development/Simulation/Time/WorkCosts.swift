/// How long work takes on a simulated machine, in nanoseconds.
///
/// It is slow: a little of it takes as long as much does on a real machine, so a run shows with small
/// tables and files what large ones would do there.
///
/// Memory costs no time. What a run allocates depends on what the process has run before, and a seed must replay
/// exactly. `BusySeed` bounds allocations instead.
package struct WorkCosts: Sendable {
    /// For each timer that fires.
    package var timer: Int64 = 0
    /// For each byte that is received or sent.
    package var carriedByte: Int64 = 0
    /// For each byte that is written to a file.
    package var writtenByte: Int64 = 0
    /// For each sync of a file or directory.
    package var sync: Int64 = 0

    /// Nothing takes time.
    package static let none = WorkCosts()

    package static let machine = {
        var costs = WorkCosts()
        costs.timer = 20_000
        costs.carriedByte = 50
        costs.writtenByte = 1000
        costs.sync = 500_000
        return costs
    }()

    /// Bytes cost what they do on a real machine, for runs in which the time of megabytes on the network matters.
    static let realBytes = {
        var costs = machine
        costs.carriedByte = 1
        costs.writtenByte = 2
        return costs
    }()

    package init() {}
}

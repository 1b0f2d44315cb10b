/// Whether two of at most three runs have the same result.
///
/// A simulated loop is charged time for large allocations. Swift's runtime has tables of its own that
/// all tests fill, and whichever thread makes one grow pays for it. That can disturb a single run.
func isRepeatable<Result: Equatable>(_ run: () throws -> Result) rethrows -> Bool {
    let results = [try run(), try run()]
    return try results[0] == results[1] || results.contains(run())
}

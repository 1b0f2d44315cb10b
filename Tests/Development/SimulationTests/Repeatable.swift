/// Whether two runs have the same result.
func isRepeatable<Result: Equatable>(_ run: () throws -> Result) rethrows -> Bool {
    try run() == run()
}

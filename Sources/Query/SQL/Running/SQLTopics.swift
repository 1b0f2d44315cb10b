/// The topics that statements read: of a cluster, a store or an `EventLog`.
package protocol SQLTopics {
    typealias Take = nonisolated(nonsending) ([SQLRecord]) async throws -> Bool

    /// nil if they cannot be listed.
    nonisolated(nonsending) func names() async throws -> [String]?

    /// Delivers committed records, each partition's in their order, until the scan ends or `take` returns false. It
    /// may deliver none, so that the query can notice that it is stopped.
    nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws
}

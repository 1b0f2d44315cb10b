/// The topics that statements read: of a cluster, a store or an `EventLog`.
package protocol SQLTopics {
    typealias Take = nonisolated(nonsending) (any SQLRecordBlock) async throws -> Bool
    typealias TakeDecoded = nonisolated(nonsending) ([SQLRecord]) async throws -> Bool

    /// nil if they cannot be listed.
    nonisolated(nonsending) func names() async throws -> [String]?

    /// About how many records a topic has; nil if that is not known.
    nonisolated(nonsending) func size(of topic: String) async throws -> Int64?

    /// By their ids, the Avro schemas that `decode` has met. Batches of columns read such values themselves.
    var avroLayouts: [Int32: AvroLayout] { get }

    /// Delivers committed records, each partition's in their order, until the scan ends or `take` returns false. It
    /// may deliver none, so that the query can notice that it is stopped.
    nonisolated(nonsending) func read(_ scan: SQLScan, _ take: Take) async throws

    /// Turns those of a scan's records that have a schema into JSON, and delivers all in their order. Returns false as
    /// soon as `take` does.
    nonisolated(nonsending) func decode(
        _ records: [SQLRecord], of scan: SQLScan, _ take: TakeDecoded
    ) async throws -> Bool
}

extension SQLTopics {
    package nonisolated(nonsending) func size(of topic: String) async throws -> Int64? { nil }

    package var avroLayouts: [Int32: AvroLayout] { [:] }

    package nonisolated(nonsending) func decode(
        _ records: [SQLRecord], of scan: SQLScan, _ take: TakeDecoded
    ) async throws -> Bool {
        try await take(records)
    }
}

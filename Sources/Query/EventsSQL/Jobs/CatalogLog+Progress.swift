internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
package import ApusSQL
internal import LogCore

/// How far persistent queries have come, and which topics they own.
extension CatalogLog {
    /// A list of queries waits so long for their lags.
    private static let lagMilliseconds: Int64 = 2000

    /// For each query, how many offsets of its inputs it has not processed; nil if that is not known in time.
    package func lags(of queries: [PersistentQuery]) async -> [Int64?] {
        var lags = [Int64?](repeating: nil, count: queries.count)
        await withTaskGroup(of: (index: Int, lag: Int64?)?.self) { group in
            for (index, query) in queries.enumerated() {
                group.addTask { (index, try? await self.lag(of: query)) }
            }
            group.addTask {
                try? await self.runtime.sleep(milliseconds: Self.lagMilliseconds)
                return nil
            }
            for _ in queries {
                guard case (let index, let lag)?? = await group.next() else { break }
                lags[index] = lag
            }
            group.cancelAll()
        }
        return lags
    }

    private func lag(of query: PersistentQuery) async throws -> Int64 {
        var query = query
        query.starts = try await starts(of: query)
        return try await log.lag(of: outline(of: query))
    }

    /// The topics for the query's state, its re-keyed records and its dead letters. It creates them when it first runs.
    package func internalTopics(of query: PersistentQuery) -> [String] {
        // The stages of a later release's query are unknown here.
        ((try? outline(of: query))?.ownTopics ?? []) + [query.deadLetters]
    }
}

internal import ApusCodecs
internal import ApusEvents
internal import ApusPrimitives
package import ApusSQL
internal import LogCore

/// Where one consumer group of a query stands in one of its sources.
package struct SourceOffsets: Sendable {
    package let group: String
    package let topic: String
    /// The position is nil until the group has committed one.
    package let partitions: [(start: Int64, end: Int64, position: Int64?)]
}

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

    /// Where the query stands in each partition of its sources, by the groups that read them.
    package func offsets(of query: PersistentQuery) async throws -> [SourceOffsets] {
        let job = try outline(of: query)
        let backend = try log.backend
        var all: [SourceOffsets] = []
        for topic in Set(query.sources.map(\.topic)).sorted() {
            let ranges = zip(
                try await backend.offsets(of: topic, at: .earliest),
                try await backend.offsets(of: topic, at: .latest))
            for group in job.stages(reading: topic) {
                let positions = try await backend.positions(of: group, in: topic)
                let partitions = ranges.enumerated().map { ($1.0, $1.1, positions[$0]) }
                all.append(SourceOffsets(group: group, topic: topic, partitions: partitions))
            }
        }
        return all
    }

    /// The topics for the query's state, its re-keyed records and its dead letters. It creates them when it first runs.
    package func internalTopics(of query: PersistentQuery) -> [String] {
        // The stages of a later release's query are unknown here.
        ((try? outline(of: query))?.ownTopics ?? []) + [query.deadLetters]
    }
}

internal import ApusConnectData
internal import ApusEvents

extension AttemptContext: SinkContext {
    func partitionCount(of topic: String) async throws -> Int {
        try await run.log.backend.describe(topic).partitions
    }

    func ends(of topic: String) async throws -> [Int64] {
        let count = try await partitionCount(of: topic)
        return try await run.log.backend.ends(of: topic, partitions: count, includingOpen: true)
    }

    func positions(in topic: String) async throws -> [Int: Int64] {
        try await run.log.backend.positions(of: ConnectorName(name).sinkGroup, in: topic)
    }
}

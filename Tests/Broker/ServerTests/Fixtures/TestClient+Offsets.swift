import ApusWireProtocol
import Testing

extension TestClient {
    /// What ListOffsets finds in the topic's partition 0 for a time, or for a special one below 0.
    func findOffset(
        _ topic: String, at time: Int64, isolation: Int8 = 0
    ) throws -> ListOffsetsResponse.ListOffsetsPartitionResponse {
        var partition = ListOffsetsRequest.ListOffsetsPartition()
        partition.timestamp = time
        var entry = ListOffsetsRequest.ListOffsetsTopic()
        entry.name = topic
        entry.partitions = [partition]
        var request = ListOffsetsRequest()
        request.isolationLevel = isolation
        request.topics = [entry]
        let found = try #require(try call(request).topics.first?.partitions.first)
        #expect(found.errorCode == 0)
        return found
    }
}

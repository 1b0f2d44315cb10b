import ApusLogEngine
import ApusMetadata
import ApusNetworking
import ApusPrimitives
import ApusReplication
import ApusWireProtocol

/// The least that a follower needs of its leader: ApiVersions, and Fetch without sessions.
final class FetchServer: ConnectionHandler {
    /// An empty response is held for so long, in place of a long poll.
    private static let idleMilliseconds: Int64 = 10

    private let view: CurrentView

    init(_ view: CurrentView) { self.view = view }

    func received(frame: Bytes, on connection: any Connection) {
        var reader = ByteReader(frame)
        guard let header = try? RequestHeader(from: &reader) else {
            return connection.close("no request")
        }
        let slot = connection.reserveReply()
        if header.apiKey == .apiVersions {
            var fetch = ApiVersionsResponse.ApiVersion()
            (fetch.apiKey, fetch.minVersion, fetch.maxVersion) = (APIKey.fetch.rawValue, 15, 15)
            var response = ApiVersionsResponse()
            response.apiKeys = [fetch]
            return connection.complete(slot, with: Self.frame(response, to: header))
        }
        guard let request = try? FetchRequest(from: &reader, version: header.apiVersion) else {
            return connection.close("no fetch")
        }
        let response = read(request)
        let payloads = Self.frame(response, to: header)
        let hasRecords = response.responses.flatMap(\.partitions).contains {
            ($0.records?.count ?? 0) > 0
        }
        if hasRecords { return connection.complete(slot, with: payloads) }
        let time = connection.loop.now.adding(milliseconds: Self.idleMilliseconds)
        _ = connection.loop.schedule(at: time) { connection.complete(slot, with: payloads) }
    }

    func closed(_: any Connection, reason _: String) {}

    private func read(_ request: FetchRequest) -> FetchResponse {
        let follower = FetchingFollower(
            id: BrokerID(request.replicaState.replicaId),
            brokerEpoch: BrokerEpoch(request.replicaState.replicaEpoch))
        var response = FetchResponse()
        for topic in request.topics {
            var result = FetchResponse.FetchableTopicResponse()
            result.topicId = topic.topicId
            result.partitions = topic.partitions.map { read($0, of: topic.topicId, by: follower) }
            response.responses.append(result)
        }
        return response
    }

    private func read(
        _ wanted: FetchRequest.FetchPartition, of topic: TopicID, by follower: FetchingFollower
    ) -> FetchResponse.PartitionData {
        var data = FetchResponse.PartitionData()
        data.partitionIndex = wanted.partition
        do throws(Refusal) {
            let now = view.now
            let read = try now.partition(try now.topicName(topic), wanted.partition).read(
                by: follower, in: LeaderEpoch(wanted.currentLeaderEpoch),
                from: Offset(wanted.fetchOffset), lastEpoch: LeaderEpoch(wanted.lastFetchedEpoch),
                logStart: Offset(wanted.logStartOffset), maxBytes: 1 << 20, minOneBatch: true,
                isNews: true)
            data.highWatermark = read.highWatermark.rawValue
            data.logStartOffset = read.slice.logStartOffset.rawValue
            data.records = read.slice.payload ?? .bytes(.empty)
            if let end = read.diverging {
                data.divergingEpoch.epoch = end.epoch.rawValue
                data.divergingEpoch.endOffset = end.endOffset.rawValue
            }
        } catch {
            data.errorCode = error.code.rawValue
        }
        return data
    }

    private static func frame(_ response: some WireMessage, to header: RequestHeader) -> [Payload] {
        var writer = ByteWriter()
        writer.write(0 as Int32)
        ResponseHeader(correlationId: header.correlationId).encode(
            into: &writer, apiKey: header.apiKey, apiVersion: header.apiVersion)
        response.encode(into: &writer, version: header.apiVersion)
        writer.patch(Int32(writer.totalCount - 4), at: 0)
        return writer.finishPayloads()
    }
}

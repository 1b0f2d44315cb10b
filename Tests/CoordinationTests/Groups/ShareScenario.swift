import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions

/// A member of the share group "g", as its client sees it.
struct ShareClient {
    let id: String
    var topics = ["t"]
    var epoch: Int32 = 0
    var assigned = AssignedPartitions.none
    var interval: Int32 = 0
}

/// Share groups on the same coordinator. The tests play the share coordinators.
extension ConsumerScenario {
    func send(_ request: ShareGroupHeartbeatRequest) throws -> ShareGroupHeartbeatResponse {
        let answer = try groups.ask(version: 1) { $0.shareGroupHeartbeat(request, $1) }
        return try #require(answer.content as? ShareGroupHeartbeatResponse)
    }

    /// One heartbeat. It lists the topics on a join, and if asked to.
    @discardableResult func beat(
        _ client: inout ShareClient, group: String = "g", listsTopics: Bool = false
    ) throws -> ErrorCode? {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, client.id, client.epoch)
        if client.epoch == 0 || listsTopics { request.subscribedTopicNames = client.topics }
        let response = try send(request)
        if response.errorCode == 0 {
            (client.epoch, client.interval) = (response.memberEpoch, response.heartbeatIntervalMs)
            if let new = response.assignment { client.assigned = .init(new.topicPartitions) }
        }
        return ErrorCode(rawValue: response.errorCode)
    }

    /// A member that has joined and got its partitions.
    func worker(_ id: String, topics: [String] = ["t"]) throws -> ShareClient {
        var client = ShareClient(id: id, topics: topics)
        #expect(try beat(&client) == .noError)
        finishOrders()
        pass(milliseconds: Int64(client.interval))
        #expect(try beat(&client) == .noError)
        return client
    }

    func leave(_ client: ShareClient) throws {
        var client = client
        client.epoch = -1
        #expect(try beat(&client) == .noError)
    }

    /// Reports the open orders as done, except the items that `fails` selects.
    @discardableResult func finishOrders(
        fails: (ShareStateOrder.Item) -> Bool = { _ in false }
    ) -> [ShareStateOrder] {
        let orders = groups.orders
        groups.orders = []
        for order in orders {
            let results = order.items.map { item -> Result<Void, Refusal> in
                fails(item) ? .failure(Refusal(.notCoordinator, "moved")) : .success(())
            }
            groups.carryOut(groups.step { $0.finished(order, results, at: $1) })
        }
        return orders
    }

    func describeShare(_ id: String = "g") throws -> ShareGroupDescribeResponse.DescribedGroup {
        let answer = try groups.ask(version: 1) { $0.describeShareGroup(id, $1) }
        return try #require(answer.content as? ShareGroupDescribeResponse.DescribedGroup)
    }

    func alter(_ offsets: [Int32: Int64], in topic: String = "t") -> ShardTicket {
        var request = AlterShareGroupOffsetsRequest()
        request.groupId = "g"
        request.topics = [.with { $0.topicName = topic }]
        request.topics[0].partitions = offsets.sorted { $0.key < $1.key }.messages {
            ($0.partitionIndex, $0.startOffset) = ($1.key, $1.value)
        }
        return groups.submit(version: 0) { $0.alterShareGroupOffsets(request, $1) }
    }

    func deleteOffsets(in topics: [String]) -> ShardTicket {
        var request = DeleteShareGroupOffsetsRequest()
        request.groupId = "g"
        request.topics = topics.messages { $0.topicName = $1 }
        return groups.submit(version: 0) { $0.deleteShareGroupOffsets(request, $1) }
    }

    func deleteGroup() -> ShardTicket { groups.submit(version: 2) { $0.deleteGroup("g", $1) } }

    /// The error of an administrator's whole request, or else those of its parts; nil while it waits.
    func errors(of ticket: ShardTicket) -> [ErrorCode?]? {
        let codes: [Int16]
        switch groups.answers[ticket] {
        case .shareOffsetsAltered(let response)?:
            codes =
                response.errorCode != 0
                ? [response.errorCode] : response.responses.flatMap(\.partitions).map(\.errorCode)
        case .shareOffsetsDeleted(let response)?:
            codes =
                response.errorCode != 0 ? [response.errorCode] : response.responses.map(\.errorCode)
        case .deleted(let deletion)?: codes = [deletion.errorCode]
        default: return nil
        }
        return codes.map { ErrorCode(rawValue: $0) }
    }

    /// The groups of the types, each as "id type state".
    func listed(types: [String] = []) throws -> [String] {
        let request = ListGroupsRequest.with { $0.typesFilter = types }.reduced
        let answer = try groups.ask(version: 5) { $0.listGroups(request, $1) }
        return try #require(answer.content as? [ListGroupsResponse.ListedGroup])
            .map { "\($0.groupId) \($0.groupType) \($0.groupState)" }
    }

    /// The types of the records from a position in the log on, negative for tombstones.
    func recordTypes(from start: Int) -> [Int] {
        groups.log[start...].map { Int($0.key.array[1]) * ($0.value == nil ? -1 : 1) }
    }

    /// What compaction leaves if it gets as far as `end`.
    func compactedLog(upTo end: Int, dropsTombstones: Bool) -> [EncodedRecord] {
        let log = groups.log
        var last: [Bytes: Int] = [:]
        for index in 0..<end { last[log[index].key] = index }
        return log.indices.filter { index in
            index >= end
                || last[log[index].key] == index && !(dropsTombstones && log[index].value == nil)
        }.map { log[$0] }
    }
}

extension ShareStateOrder {
    /// The start offset of each item; nil for a deletion.
    var startOffsets: [Int64?] {
        items.map {
            if case .initialize(let offset, _) = $0.change { offset.rawValue } else { nil }
        }
    }
}

import ApusLogEngine
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusGroupsAndTransactions
@testable import ApusMetadata
@testable import ApusReplication
@testable import ApusRequests
@testable import ApusServer
@testable import ApusSettings

extension Broker {
    var currentView: CurrentView { coordinators.topicCreation.view }

    /// Waits until this broker knows the topic.
    func shareKey(_ group: String, _ topic: String, _ partition: Int32 = 0) throws
        -> SharePartitionKey
    {
        try eventually { currentView.now.image.topic(named: topic) != nil }
        return SharePartitionKey(
            group: group.exact, topic: try #require(currentView.now.image.topic(named: topic)).id,
            partition: PartitionIndex(partition))
    }
}

/// Waits for the value that `start` calls back with.
func calledBack<Value: Sendable>(_ start: (@escaping @Sendable (Value) -> Void) -> Void) throws
    -> Value
{
    let values = Guarded([Value]())
    start { value in values.withLock { $0.append(value) } }
    try eventually { values.withLock { !$0.isEmpty } }
    return try #require(values.withLock { $0.first })
}

@Suite("The share coordinator of a broker") struct ShareCoordinatorTests {
    private let few = "share.coordinator.state.topic.num.partitions=3"

    private func accepted(_ offset: Int64) -> SharePartitionState {
        let range = DeliveryRange(
            first: Offset(offset), last: Offset(offset), state: .acknowledged, deliveryCount: 1)
        return SharePartitionState(
            stateEpoch: 1, leaderEpoch: .zero, startOffset: .zero, ranges: [range])
    }

    /// Repeats a call for as long as its coordinator is away.
    @discardableResult private func settled<Value: Sendable>(
        _ start: (@escaping ShareStates.Done<Value>) -> Void
    ) throws -> Value {
        var result: Result<Value, Refusal>?
        try eventually {
            result = try calledBack(start)
            guard case .failure(let refusal)? = result else { return true }
            return !refusal.code.isRetriable || refusal.code == .fencedLeaderEpoch
        }
        return try #require(result).get()
    }

    @Test("serves Kafka's five APIs, and keeps the state through pruning and a restart")
    func apis() throws {
        let fixture = try filled([
            "share.coordinator.state.topic.num.partitions=1",
            "share.coordinator.state.topic.prune.interval.ms=50",
            "share.coordinator.cold.partition.snapshot.interval.ms=1",
        ])
        var client = try fixture.connect()
        let key = try fixture.broker.shareKey("a:b", "t")
        func find(_ key: String, version: Int16 = 6) throws -> Int16? {
            let request = FindCoordinatorRequest.with {
                ($0.keyType, $0.coordinatorKeys) = (2, [key])
            }
            return try client.call(request, version: version).coordinators.first?.errorCode
        }
        func call<Request: ShareStateRequest>(_: Request.Type, _ operation: ShareStateOperation)
            throws -> SharePartitionState
        {
            let request = Request([(key, operation)])
            var outcome: ShareStateOutcome?
            try eventually {
                outcome = request.outcomes(in: try client.call(request))[key]
                if case .failure(let refusal)? = outcome { return !refusal.code.isRetriable }
                return true
            }
            return try #require(outcome).get()
        }
        #expect(try find(key.coordinatorKey, version: 5) == ErrorCode.invalidRequest.rawValue)
        try eventually { try find(key.coordinatorKey) == 0 }
        #expect(try find("g") == ErrorCode.invalidRequest.rawValue)
        let name = CoordinatorTopic.shareStates
        let settings = fixture.broker.currentView.now.image.configuration(of: .init(.topic, name))
        #expect(settings["cleanup.policy"] == "delete" && settings["retention.ms"] == "-1")
        #expect(
            try client.produce(name, batch(["x"])).errorCode
                == ErrorCode.invalidTopicException.rawValue)

        _ = try call(
            InitializeShareGroupStateRequest.self, .initialize(stateEpoch: 1, startOffset: .none))
        var change = accepted(4)
        change.deliveryCompleteCount = 1
        _ = try call(WriteShareGroupStateRequest.self, .write(change))
        // The first has an unknown state, and the second is a repeat.
        var invalid = WriteShareGroupStateRequest([(key, .write(change)), (key, .write(change))])
        invalid.topics[0].partitions[0].stateBatches[0].deliveryState = 5
        #expect(
            try client.call(invalid).results.first?.partitions.map(\.errorCode)
                == Array(repeating: ErrorCode.invalidRequest.rawValue, count: 2))
        try eventually {
            let log = try fixture.broker.currentView.now.partition(name, 0).currentLog
            return try log.logStartOffset >= Offset(2)
        }

        try fixture.restart()
        client = try fixture.connect()
        #expect(try call(ReadShareGroupStateRequest.self, .read(.zero)).ranges == change.ranges)
        let twice = ReadShareGroupStateRequest([(key, .read(.zero)), (key, .read(.zero))])
        #expect(try client.call(twice).results.flatMap(\.partitions).count == 1)
        change.ranges = []
        #expect(try call(ReadShareGroupStateSummaryRequest.self, .summary) == change)
        _ = try call(DeleteShareGroupStateRequest.self, .delete(stateEpoch: nil))
        #expect(try call(ReadShareGroupStateSummaryRequest.self, .summary) == .absent)
    }

    @Test("only a broker may ask")
    func rights() throws {
        let fixture = try SecureFixture([few])
        try fixture.allow("alice", .read, type: 3, "g")
        let alice = try fixture.connect(as: "alice", "hers")
        let key = SharePartitionKey(
            group: "g".exact, topic: UUID128(high: 1, low: 2), partition: PartitionIndex(0))
        let denied = ErrorCode.clusterAuthorizationFailed.rawValue
        let response = try alice.call(
            DeleteShareGroupStateRequest([(key, .delete(stateEpoch: nil))]))
        #expect(response.results.first?.partitions.map(\.errorCode) == [denied])
        let find = FindCoordinatorRequest.with {
            ($0.keyType, $0.coordinatorKeys) = (2, [key.coordinatorKey])
        }
        #expect(try alice.call(find).coordinators.map(\.errorCode) == [denied])
    }

    @Test("calls for one share partition take effect in their order")
    func order() throws {
        let fixture = try filled([few])
        let key = try fixture.broker.shareKey("g", "t")
        let states = fixture.broker.coordinators.shareStates
        let done = Guarded([Int64]())
        try settled { states.initialize(key, stateEpoch: 1, startOffset: .none, $0) }
        for offset: Int64 in 0..<50 {
            states.write(key, accepted(offset)) { result in
                if case .success = result { done.withLock { $0.append(offset) } }
            }
        }
        let state = try calledBack { states.read(key, leaderEpoch: LeaderEpoch(1), $0) }.get()
        #expect(done.withLock { $0 } == Array(0..<50))
        #expect(state.deliveryCompleteCount == 50 && state.ranges.count == 1)
        fixture.stop()
        #expect(throws: Refusal.self) { try calledBack { states.summary(key, $0) }.get() }
    }

    @Test("a broker reaches the coordinators of others, and follows them when one stops")
    func cluster() throws {
        let cluster = try ClusterFixture(
            of: 3,
            [
                few, "errors.deadletterqueue.auto.create.topics.enable=true",
                "num.partitions=2", "default.replication.factor=3",
            ])
        try cluster.start([1, 2, 3])
        let broker = try #require(cluster.nodes[1])
        try eventually {
            (1...3).allSatisfy { broker.currentView.now.image.isActive(BrokerID($0)) }
        }
        try cluster.connect(to: 1).createTopic("t", partitions: 6, replicas: 3)
        let keys = try (0..<6).map { try broker.shareKey("g", "t", $0) }
        let states = broker.coordinators.shareStates
        for key in keys {
            try settled { states.initialize(key, stateEpoch: 1, startOffset: .none, $0) }
            try settled { states.write(key, accepted(Int64(key.partition.rawValue)), $0) }
        }
        let leaders = keys.compactMap {
            broker.coordinators.shares.coordinator(
                of: $0.coordinatorKey, in: broker.currentView.now.image)
        }
        let other = leaders.first { $0.rawValue > 1 } ?? BrokerID(2)

        // Dead letters take the same way to other brokers, to the partition of their source's number.
        var settings = broker.currentView.now.settings.groups.share
        settings.deadLetterTopic = "dlq.g"
        let letter = DeadLetter(first: .zero, last: .zero, deliveryCount: 1, cause: .rejected)
        for key in keys {
            let index = key.partition.rawValue
            let id = try #require(broker.currentView.now.image.topic(key.topic)?[key.partition])
                .leader
            let (leader, client) = try (
                #require(cluster.nodes[Int(id.rawValue)]), cluster.connect(to: Int(id.rawValue))
            )
            try eventually {
                try client.produce("t", batch(["a"]), partition: index).errorCode == 0
            }
            let letters = DeadLetters(
                leader.coordinators, view: leader.currentView, world: leader.storage.world)
            try eventually {
                try calledBack { letters.write([letter], of: key, settings: settings, $0) } == nil
            }
            try eventually {
                let copy = try? broker.currentView.now.replica("dlq.g", index % 2)
                return try copy?.currentLog.logEndOffset ?? .zero > Offset(Int64(index / 2))
            }
        }

        cluster.stop(Int(other.rawValue))
        for key in keys {
            let state = try settled { states.read(key, leaderEpoch: LeaderEpoch(2), $0) }
            #expect(state.ranges == accepted(Int64(key.partition.rawValue)).ranges)
            #expect(state.leaderEpoch == LeaderEpoch(2) && state.deliveryCompleteCount == 1)
            let late = #expect(throws: Refusal.self) {
                try settled { states.write(key, accepted(9), $0) }
            }
            #expect(late?.code == .fencedLeaderEpoch)
            try settled { states.delete(key, stateEpoch: .max, $0) }
            #expect(try settled { states.summary(key, $0) } == .absent)
        }
    }
}

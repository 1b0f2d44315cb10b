import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("A member of a share group acknowledges what it has finished, and nothing else")
struct ShareMachineTests {
    /// A member whose four handlers work on offsets 0 to 3.
    private func busy(_ change: (inout ConsumerSettings) -> Void = { _ in }) throws -> ShareRig {
        let rig = ShareRig(change)
        try rig.respond(.lending(0...3))
        #expect(rig.start() == ["0#1", "1#1", "2#1", "3#1"])
        return rig
    }

    @Test("it asks for as many records as it has handlers, and for no more while they are busy")
    func recordLimit() throws {
        let first = try #require(ShareRig().fetch)
        #expect(
            first.maxRecords == 4 && first.shareAcquireMode == 1 && first.shareSessionEpoch == 0)
        let rig = try busy()
        rig.wait(2000)
        #expect(rig.calls.isEmpty)
        try rig.finish([1: .accept])
        #expect(rig.fetch?.maxRecords == 1 && rig.fetch?.shareSessionEpoch == 1)
    }

    @Test("fast handlers get records ahead, up to maxPollRecords")
    func readsAhead() throws {
        let rig = try busy { $0.maxPollRecords = 50 }
        rig.wait(1)
        try rig.finish([0: .accept])
        #expect(rig.fetch?.maxRecords == 50)
    }

    @Test("all leaders are asked at once, each for its share")
    func severalLeaders() {
        let rig = ShareRig(leaders: [1, 2, 2])
        #expect(rig.calls.map(\.broker.rawValue) == [1, 2])
        #expect(rig.calls.map { ($0.request as? ShareFetchRequest)?.maxRecords } == [2, 2])
    }

    @Test("acknowledgements are sorted, joined, and sent with the next fetch")
    func batching() throws {
        let rig = try busy()
        try rig.finish([3: .reject, 1: .accept, 2: .release, 0: .accept])
        #expect(rig.fetch != nil)
        #expect(rig.acknowledgements == ["0-1 accept", "2-2 release", "3-3 reject"])
        try rig.respond(.lending(2...2, count: 2))
        #expect(rig.start() == ["2#2"])
    }

    @Test("offsets without a record are gaps, unless the response ends before them")
    func gaps() throws {
        let rig = ShareRig()
        try rig.respond(.lending(1...6, 8...Int64.max, batches: [0..<2, 4..<5, 7..<9]))
        #expect(rig.start() == ["1#1", "4#1", "8#1"])
        #expect(rig.acknowledgements == ["2-3 gap", "5-6 gap", "9-\(Int64.max - 1) release"])
    }

    @Test("a damaged batch is released and reported, and its neighbours are delivered")
    func damage() throws {
        let rig = ShareRig()
        try rig.respond(.lending(0...4, batches: [0..<1, 1..<4, 4..<5], damaging: 1))
        #expect(rig.start() == ["0#1", "4#1"])
        #expect(rig.acknowledgements == ["1-3 release"])
        #expect(rig.events(.recordsUnreadable).count == 1)
    }

    @Test("locks are renewed while handlers run, up to maxPollInterval")
    func renewal() throws {
        let rig = try busy { $0.maxPollInterval = .seconds(45) }
        for _ in 0..<4 {
            rig.wait(10_000)
            #expect(rig.acknowledge?.isRenewAck == true && rig.acknowledgements == ["0-3 renew"])
            try rig.respond()
        }
        rig.wait(20_000)
        #expect(rig.calls.isEmpty)
        try rig.finish([0: .accept])
        #expect(rig.acknowledgements == ["0-0 accept"])
    }

    @Test("without renewal, an expired record is neither begun nor acknowledged")
    func expiry() throws {
        let rig = ShareRig(concurrency: 1)
        try rig.respond(.lending(0...1))
        #expect(rig.start() == ["0#1"])
        for _ in 0..<2 {
            rig.wait(10_000)
            try rig.respond(acknowledging: .invalidRecordState)
        }
        rig.wait(10_000)
        try rig.finish([0: .accept])
        #expect(rig.start() == [] && rig.fetch != nil && rig.acknowledgements == [])
        #expect(rig.events(.acknowledgementFailed).last?.hasSuffix("the lock has expired") == true)
    }

    @Test("an acknowledgement that the share coordinator could not store is sent again")
    func retry() throws {
        let rig = try busy()
        try rig.finish([0: .accept])
        try rig.respond(acknowledging: .coordinatorNotAvailable)
        #expect(rig.calls.isEmpty)
        rig.wait(100)
        #expect(rig.acknowledgements == ["0-0 accept"])
        try rig.respond(acknowledging: .invalidRecordState)
        rig.wait(100)
        #expect(rig.acknowledgements == [] && rig.events(.acknowledgementFailed).count == 1)
    }

    @Test(
        "after a lost session, a running record that is lent again runs only once",
        arguments: [ErrorCode.shareSessionNotFound, .invalidShareSessionEpoch, nil])
    func lostSession(code: ErrorCode?) throws {
        let rig = try busy()
        try rig.finish([0: .accept])
        if let code {
            try rig.respond(error: code)
        } else {
            try rig.complete(.failure(.connectionLost(address: "a", reason: "reset")))
        }
        rig.wait(100)
        #expect(rig.fetch?.shareSessionEpoch == 0 && rig.acknowledgements == [])
        try rig.respond(.lending(0...1, count: 2))
        #expect(rig.start() == ["0#2"])
        try rig.finish([1: .accept, 2: .accept])
        try rig.respond()
        #expect(rig.acknowledgements == ["1-1 accept"])
        #expect(rig.events(.acknowledgementFailed).count == 2)
    }

    @Test("records that are finished together after a lost session are reported together")
    func oneEvent() throws {
        let rig = ShareRig(concurrency: 5)
        try rig.respond(.lending(0...3))
        var loans: [Loan] = []
        rig.perform { loans = $0.start(now: rig.now) }
        try rig.respond(error: .shareSessionNotFound)
        rig.perform { $0.finish(loans, as: .accept, now: rig.now) }
        #expect(
            rig.events(.acknowledgementFailed)
                == ["4 finished records of t-0 may be delivered again: the lock was lost"])
    }

    @Test("after a change of leader it ends the old session and opens one at the new leader")
    func leaderChange() throws {
        let rig = try busy()
        try rig.finish([0: .accept])
        rig.leaders = [2]
        var moved = ShareFetchResponse.PartitionData()
        moved.errorCode = ErrorCode.notLeaderOrFollower.rawValue
        try rig.respond(moved, acknowledging: .notLeaderOrFollower)
        rig.wait(100)
        #expect(rig.calls.map(\.broker.rawValue) == [1, 2])
        #expect(rig.acknowledge?.shareSessionEpoch == -1)
        try rig.respond()
        #expect(rig.fetch?.shareSessionEpoch == 0)
    }

    @Test("records of a partition that was taken away are acknowledged without fetching from it")
    func unassigned() throws {
        let rig = ShareRig(leaders: [1, 1], concurrency: 1)
        try rig.respond(.lending(0...0))
        rig.start()
        rig.assigned = [1]
        rig.wait(5000)
        try rig.finish([0: .accept])
        #expect(rig.acknowledge != nil && rig.acknowledgements == ["0-0 accept"])
        try rig.respond()
        #expect(rig.fetch?.forgottenTopicsData.map(\.partitions) == [[0]])
    }

    @Test(
        "a fenced member joins again and keeps its records",
        arguments: [ErrorCode.fencedMemberEpoch, .unknownMemberId, .groupIdNotFound])
    func fencing(code: ErrorCode) throws {
        let rig = try busy()
        rig.heartbeatError = code
        rig.wait(5000)
        #expect(rig.heartbeats.map(\.memberEpoch) == [0, 3, 0])
        #expect(rig.heartbeats.map(\.subscribedTopicNames) == [["t"], nil, ["t"]])
        try rig.finish([0: .accept])
        #expect(rig.acknowledgements == ["0-0 accept"])
    }

    @Test("closing accepts what is finished, releases the rest, ends the session, and then leaves")
    func closing() throws {
        let rig = ShareRig(concurrency: 1)
        try rig.respond(.lending(0...2))
        rig.start()
        rig.perform { $0.stop() }
        #expect(rig.acknowledge != nil && rig.acknowledgements == ["1-2 release"])
        try rig.finish([0: .accept])
        rig.perform { $0.close() }
        try rig.respond()
        #expect(rig.acknowledgements == ["0-0 accept"])
        try rig.respond()
        #expect(rig.acknowledge?.shareSessionEpoch == -1 && rig.heartbeats.count == 1)
        try rig.respond()
        #expect(rig.heartbeats.last?.memberEpoch == -1 && rig.machine.isClosed)
    }

    @Test("records that arrive after it has stopped are released by the end of its session")
    func lateRecords() throws {
        let rig = ShareRig()
        rig.perform { $0.close() }
        try rig.respond(.lending(0...1))
        #expect(rig.start() == [] && rig.acknowledge?.shareSessionEpoch == -1)
    }

    @Test("a cluster with share groups off gives an error that names the command")
    func switchedOff() throws {
        let error = KafkaError(
            try #require(ShareRig(heartbeatError: .unsupportedVersion).machine.failure))
        #expect(error.kind == .unsupported)
        #expect(error.message.contains("apus feature upgrade share.version=1"))
    }

    @Test("a topic that it may not read ends the work")
    func forbidden() throws {
        let rig = ShareRig()
        var part = ShareFetchResponse.PartitionData()
        part.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
        try rig.respond(part)
        #expect(rig.machine.failure.map { KafkaError($0).kind } == .authorizationFailed)
    }
}

import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

@Suite("An acknowledged DeleteRecords lasts", .needsOptimiser)
struct LastingDeletionTests {
    private let field: ClusterField
    private let leader: Int32
    private let followers: [Int32]

    init() throws {
        field = try ClusterField(of: 5, overrides: [NodeSettings.syncing(true)])
        try field.insist(try field.records(0..<5))
        try field.insist(try field.records(5..<10))
        try field.requireEqualReplicas()
        let leader = try field.leader()
        (self.leader, followers) = (leader, field.replicas.filter { $0 != leader })
    }

    /// Asks the leader to delete the first five records.
    private func delete() throws -> ErrorCode? {
        var request = DeleteRecordsRequest.with { $0.timeoutMs = 2000 }
        request.topics = [
            .with { ($0.name, $0.partitions) = (ClusterField.topicName, [.with { $0.offset = 5 }]) }
        ]
        let response = try field.call(leader, request, version: 2)
        return response?.topics.first?.partitions.first.flatMap {
            ErrorCode(rawValue: $0.errorCode)
        }
    }

    private func hasStoredStart(_ id: Int32) -> Bool {
        let disk = field.node(id).content.after(.nothing)
        let stored = disk.content("/data/log-start-offset-checkpoint") ?? []
        return String(decoding: stored, as: UTF8.self).split(separator: "\n").contains("field 0 5")
    }

    /// Cuts the power of all replicas, and returns how the next leader responds to a fetch from offset 0.
    private func readAfterPowerCut() throws -> ErrorCode? {
        for id in field.replicas {
            field.node(id).losePower(.nothing)
            field.node(id).repair()
        }
        try field.start(field.replicas)
        try field.requireRecords(5..<10, from: 5)
        return try field.read(at: try field.leader())?.code
    }

    @Test("every replica has the new start on its disk, and a power cut brings no record back")
    func powerCut() throws {
        // So a replica that answered before its sync would be seen.
        for id in followers { field.node(id).slowDisk(syncMilliseconds: 50) }
        #expect(try delete() == .noError)
        for id in field.replicas { #expect(hasStoredStart(id)) }
        #expect(try readAfterPowerCut() == .offsetOutOfRange)
    }

    @Test("it waits for a replica that is down and may still be elected")
    func eligibleReplica() throws {
        for (id, rest) in zip(followers, [2, 1]) {
            field.node(id).stop()
            try field.until("\(id) has stopped") {
                try field.node(id).isDown && field.partition().isr.count == rest
            }
        }
        try #require(try field.partition().eligibleLeaderReplicas == [BrokerID(followers[1])])
        #expect(try delete() == .requestTimedOut)
        try field.start([followers[1]])
        try field.until("the deletion succeeds") { try delete() == .noError }
        #expect(hasStoredStart(followers[1]))
    }

    @Test("a replica that has missed it joins the ISR only once it has stored the new start")
    func returningReplica() throws {
        let absent = followers[0]
        field.isolate(absent, milliseconds: 4000)
        try field.until("\(absent) is out") { try field.partition().isr.count == 2 }
        #expect(try delete() == .noError)
        field.node(absent).stall(lane: .loading)
        field.scene.agenda.after(milliseconds: 8000) { [node = field.node(absent)] in node.repair()
        }
        try field.until("\(absent) is back") { try field.partition().isr.count == 3 }
        #expect(hasStoredStart(absent))
    }

    @Test("it lasts on a disk that is full")
    func fullDisk() throws {
        for id in field.replicas { field.node(id).trouble(spare: 0, slowSyncs: nil) }
        #expect(try delete() == .noError)
        let code = try readAfterPowerCut()
        withKnownIssue("a disk without room for the checkpoint does not hold up the response") {
            #expect(code == .offsetOutOfRange)
        }
    }
}

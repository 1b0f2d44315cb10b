import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

/// What has cost users of replicated logs their records, by name.
@Suite("Scenarios from the field, with replicas", .needsOptimiser)
struct ReplicationFieldTests {
    @Test(
        "the last replica in sync comes back without its log, and what was acknowledged is still there"
    )
    func lastReplicaStanding() throws {
        let field = try ClusterField(of: 5)
        try field.insist(try field.records(0..<10))
        let last = try field.leader()
        let others = field.replicas.filter { $0 != last }
        for other in others {
            field.node(other).kill()
            try field.until("\(other) is out of sync") {
                try !field.partition().isr.contains(BrokerID(other))
            }
        }
        #expect(try field.partition().isr == [BrokerID(last)])
        try field.until("the leader has heard of it") {
            field.node(last).image?.partition(ClusterField.partition)?.isr == [BrokerID(last)]
        }
        // Nobody was promised that this stays.
        #expect(try field.produce(field.records(90..<95), to: last, acks: 1)?.code == .noError)
        #expect(try field.produce(field.records(95..<96), to: last)?.code == .notEnoughReplicas)
        field.node(last).losePower(.nothing)
        try field.start([last])
        try field.scene.pass(milliseconds: 3000)
        #expect(try field.partition().leader != BrokerID(last), "it does not know what it has lost")
        try field.start(others)
        try field.requireRecords(0..<10)
        #expect(try field.insist(field.records(10..<12)) == 10)
        try field.requireEqualReplicas()
    }

    @Test("a connection to the controller dies without a word, and its broker is soon back")
    func silentControllerLink() throws {
        let field = try ClusterField()
        let links = field.scene.fabric.links.filter { $0.server.listenerName == "CONTROLLER" }
        try #require(!links.isEmpty)
        for link in links {
            link.cut(.server)
            try field.scene.pass(milliseconds: 8000)
            #expect(try field.partition().isr.count == 3)
        }
    }

    @Test("a broker comes up although its connections die without a word while it registers")
    func silentLinkAtStart() throws {
        let field = try ClusterField()
        let node = field.node(3)
        for delay: Int64 in stride(from: 10, through: 60, by: 10) {
            node.kill()
            try field.scene.pass(milliseconds: 3000)
            node.start()
            try field.scene.pass(milliseconds: delay)
            for link in field.scene.fabric.links where link.server.peerAddress == node.host {
                link.cut(.server)
            }
            try field.until("it is up, cut off after \(delay) ms") { node.isUp }
        }
    }

    @Test(
        "all machines lose their power at once: what was acknowledged after the flush is there",
        arguments: 1...4)
    func powerLossOfAll(seed: UInt64) throws {
        let field = try ClusterField(
            seed: seed, settings: [("acknowledge.after.flush", "true")])
        for number: Int32 in 0..<10 { try field.insist(field.records(number..<number + 1)) }
        for node in field.scene.nodes { node.losePower(.nothing) }
        // Whoever comes first may have known least.
        for id in field.replicas.shuffled(using: &field.random) {
            field.node(id).start()
            try field.scene.pass(milliseconds: 700)
        }
        try field.requireRecords(0..<10)
        try field.requireEqualReplicas()
    }

    @Test(
        "all die, one of them loses its power: one of those leads that have lost nothing",
        arguments: 1...3)
    func powerLossOfOne(order: Int) throws {
        let field = try ClusterField()
        for number: Int32 in 0..<10 { try field.insist(field.records(number..<number + 1)) }
        let dark = try field.leader()
        for node in field.scene.nodes { node.kill() }
        field.node(dark).losePower(.nothing)
        var ids = field.replicas.filter { $0 != dark }
        // Where it comes last, the others have left the in-sync set by then.
        ids.insert(dark, at: order - 1)
        for id in ids {
            field.node(id).start()
            try field.scene.pass(milliseconds: 300)
        }
        try field.requireRecords(0..<10)
        try field.requireEqualReplicas()
    }

    @Test("all processes are killed at once, and nothing is lost", arguments: 1...4)
    func killOfAll(seed: UInt64) throws {
        let field = try ClusterField(seed: seed)
        for number: Int32 in 0..<10 { try field.insist(field.records(number..<number + 1)) }
        for node in field.scene.nodes { node.kill() }
        for id in field.replicas.shuffled(using: &field.random) {
            field.node(id).start()
            try field.scene.pass(milliseconds: 700)
        }
        try field.requireRecords(0..<10)
        try field.requireEqualReplicas()
    }

    @Test("a new leader does not tell the log's end before it knows what was committed")
    func earlyEnd() throws {
        var refusals = 0
        for seed: UInt64 in 1...4 {
            let field = try ClusterField(of: 5, seed: seed)
            try field.insist(field.records(0..<3))
            let old = try field.leader()
            let next = try #require(field.replicas.first { $0 != old })
            for id in field.replicas where id != next { field.node(id).kill() }
            #expect(try field.leader(after: old) == next)
            for _ in 0..<20 {
                let end = try #require(try field.end(at: next))
                if end.code == .noError { #expect(end.offset == 3) } else { refusals += 1 }
                try field.scene.pass(milliseconds: 20)
            }
            try field.start(field.replicas.filter { $0 != next })
            try field.until("the end is told") { try field.end(at: next)?.offset == 3 }
        }
        #expect(refusals > 0, "no leader had to wait for its followers")
    }

    @Test("a consumer that waits in a long poll goes on at the next leader")
    func hungConsumer() throws {
        let field = try ClusterField()
        let topic = SimulatedTopic(
            ClusterField.topicName, partitions: 1, judge: field.scene.judge)
        let consumer = SimulatedConsumer(
            "consumer", of: topic, partition: 0, in: field.scene, seed: 1)
        field.scene.onLoop { consumer.start() }
        defer { consumer.stop() }
        for round: Int32 in 0..<3 {
            try field.scene.pass(milliseconds: 400)
            let old = try field.leader()
            // A machine without power does not say that it is gone.
            if round == 1 { field.node(old).losePower(.everything) } else { field.node(old).kill() }
            try field.leader(after: old)
            try field.insist(field.records(round..<round + 1))
            try field.scene.within(20_000, consumer.standing) { consumer.log.end == Int(round) + 1 }
            try field.start([old])
            try field.requireEqualReplicas()
        }
    }

    @Test(
        "a produce that is sent again to the next leader, as its answer was lost, is in the log once"
    )
    func retriedProduce() throws {
        let field = try ClusterField()
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (nil, 60_000)
        let identity = try #require(try field.call(1, request, version: 4))
        var producer = RecordBatchBuilder.Producer(
            id: ProducerID(identity.producerId), epoch: ProducerEpoch(identity.producerEpoch),
            baseSequence: 0)
        for round: Int32 in 0..<3 {
            producer.baseSequence = round * 2
            let records = try field.records(round * 2..<round * 2 + 2, producer: producer)
            #expect(try field.insist(records) == Int64(round) * 2)
            let old = try field.leader()
            field.node(old).kill()
            try field.leader(after: old)
            #expect(try field.insist(records) == Int64(round) * 2)
            try field.start([old])
            try field.requireRecords(0..<round * 2 + 2)
            try field.requireEqualReplicas()
        }
    }

    @Test("from its first answer on a new coordinator knows what was committed last")
    func movedOffsets() throws {
        let field = try ClusterField()
        try field.insist(field.records(0..<20))
        for round: Int64 in 1...4 {
            let coordinator = try field.coordinator()
            try field.until("\(round) is committed") {
                try field.commit(round, at: coordinator) == .noError
            }
            field.node(coordinator).kill()
            let next = try field.coordinator(after: coordinator)
            try field.until("the next coordinator answers") {
                guard let answer = try field.committed(at: next) else { return false }
                if answer.code == .noError { #expect(answer.offset == round) }
                return answer.code == .noError
            }
            try field.start([coordinator])
            try field.requireEqualReplicas()
        }
    }

    @Test(
        "a leader that asked a controller without power asks the next one, be it in its own process",
        arguments: 1...6)
    func silentController(seed: UInt64) throws {
        let field = try ClusterField(seed: seed)
        let leader = try field.leader()
        // One of them is the controller, or the leader is.
        for dark in field.replicas where dark != leader {
            field.node(dark).losePower(.everything)
            // The leader wants it out of the in-sync set.
            try field.scene.pass(milliseconds: 2500)
            try field.start([dark])
            try field.requireEqualReplicas()
        }
    }

    @Test("a group whose coordinator dies in a rebalance settles at the next one")
    func movedGroup() throws {
        let field = try ClusterField()
        let old = try field.coordinator()
        var member = try #require(try field.join("", at: old))
        field.beginJoining(at: old)
        try field.until("the rebalance has begun") {
            try field.beat(member, at: old) == .rebalanceInProgress
        }
        field.node(old).kill()
        let next = try field.coordinator(after: old)
        try field.until("the group has settled") {
            if try field.beat(member, at: next) == .noError { return true }
            if let joined = try field.join(member.member, at: next) ?? field.join("", at: next) {
                member = joined
            }
            return false
        }
    }

    @Test(
        "one flipped bit in a replica's log costs no record, whoever starts first",
        arguments: 0..<3)
    func flippedBit(place: Int) throws {
        let field = try ClusterField(settings: [("acknowledge.after.flush", "true")])
        for number: Int32 in 0..<10 { try field.insist(field.records(number..<number + 1)) }
        let damaged = try field.leader()
        for node in field.scene.nodes { node.kill() }
        field.node(damaged).change { disk in
            for path in disk.dataLogs where path.contains(ClusterField.topicName) {
                disk.flip(path, bit: 3, at: 200)
            }
        }
        var ids = field.replicas.filter { $0 != damaged }
        ids.insert(damaged, at: place)
        for id in ids {
            field.node(id).start()
            try field.scene.pass(milliseconds: 300)
        }
        try field.requireRecords(0..<10)
        try field.requireEqualReplicas()
    }

    @Test("one node loses its power while another one pauses, over and over, and nothing is lost")
    func powerLossAndPauses() throws {
        let field = try ClusterField()
        for round: Int32 in 0..<4 {
            let old = try field.leader()
            let others = field.replicas.filter { $0 != old }
            field.node(old).pause(milliseconds: 3000)
            field.node(others[Int(round) % 2]).losePower(.nothing)
            try field.scene.pass(milliseconds: 1500)
            try field.start([others[Int(round) % 2]])
            try field.insist(field.records(round..<round + 1))
            try field.requireRecords(0..<round + 1)
            try field.requireEqualReplicas()
        }
    }

    @Test("a node that is killed during the first election starts again", arguments: 0..<6)
    func killedInFirstElection(step: Int) throws {
        let scene = try ClusterScene(of: 3, seed: UInt64(step), overrides: [])
        scene.fabric.weather = .calm
        for node in scene.nodes { node.start() }
        try scene.pass(milliseconds: Int64(step) * 40)
        for node in scene.nodes.prefix(1 + step % 2) { node.kill() }
        try scene.pass(milliseconds: 500)
        for node in scene.nodes { node.start() }
        try scene.within(30_000, "the nodes are up") { scene.nodes.allSatisfy(\.isUp) }
    }
}

import ApusDaemon
import ApusMetadata
import ApusPrimitives
import ApusServer
import ApusTestSupport
import ApusZooKeeper
import Testing

@testable import ApusSimulation

@Suite("Brokers with zookeeper.connect", .needsOptimiser)
struct ZooKeeperFieldTests {
    @Test("of five that join a running broker, two get a vote")
    func voterLimit() throws {
        let field = try ZooKeeperField(of: 6)
        try field.start(field.brokers.prefix(1))
        try field.formOneCluster()
        try field.scene.pass(milliseconds: 2500)
        #expect(try field.voters(askedAt: field.brokers[0]).count == 3)
    }

    @Test("they wait for a ZooKeeper that is not up yet, and their cluster restarts without it")
    func absentZooKeeper() throws {
        let field = try ZooKeeperField(of: 3)
        field.zooKeeper.kill()
        for broker in field.brokers { broker.start() }
        try field.scene.pass(milliseconds: 5000)
        #expect(field.hasLogged("is not available, and this broker waits for it"))
        try field.zooKeeper.start()
        let id = try field.formOneCluster()
        field.zooKeeper.kill()
        try field.stop(field.brokers)
        try field.start(field.brokers)
        #expect(field.brokers.allSatisfy { $0.image?.clusterID == id })
    }

    @Test("ZooKeeper follows the controller, and a broker that stops leaves it at once")
    func listing() throws {
        let field = try ZooKeeperField(of: 3)
        try field.formOneCluster()
        func controller() -> SimulatedNode? {
            field.brokers.first {
                field.zooKeeper["/kafka/controller"]?.contains("\"brokerid\":\($0.id),") == true
            }
        }
        let first = try #require(controller())
        #expect(
            field.zooKeeper["/kafka/brokers/ids/2"]?.contains(#"["PLAINTEXT://broker-2:9092"]"#)
                == true)
        try field.stop([first])
        #expect(field.zooKeeper["/kafka/brokers/ids/\(first.id)"] == nil)
        try field.until("another controller is listed") { controller()?.isUp == true }
    }

    @Test("with an authorizer that allows what has no ACL, they need not be super users")
    func authorizer() throws {
        let field = try ZooKeeperField(of: 1)
        let nodes = try (1...4).map {
            try field.broker(
                $0, on: "guarded-\($0)", "allow.everyone.if.no.acl.found=true",
                "authorizer.class.name=kafka.security.authorizer.AclAuthorizer")
        }
        try field.formOneCluster(of: nodes)
        try field.stop(nodes)
        try field.formOneCluster(of: nodes)
    }

    @Test("a stopped cluster finds itself at other addresses")
    func relocation() throws {
        let field = try ZooKeeperField(of: 4)
        let id = try field.formOneCluster()
        let moved = try field.brokers.map { old in
            old.kill()
            let new = try field.broker(old.id, on: "moved-\(old.id)")
            new.change { $0 = old.backUp() }
            return new
        }
        #expect(try field.formOneCluster(of: moved) == id)
    }

    @Test(
        "an empty broker that is first at a wiped ZooKeeper waits for the others",
        arguments: [true, false])
    func wipedZooKeeper(hasIDs: Bool) throws {
        let field = try ZooKeeperField(of: 3, hasIDs: hasIDs)
        let id = try field.formOneCluster()
        for broker in field.brokers { broker.kill() }
        field.zooKeeper.wipe()
        let empty = hasIDs ? field.brokers[0] : try field.broker(-1, on: "new")
        field.wipe([empty])
        empty.start()
        try field.scene.pass(milliseconds: 1000)
        #expect(try field.formOneCluster(of: field.brokers + (hasIDs ? [] : [empty])) == id)
    }

    @Test(
        "a second cluster that a wiped ZooKeeper has let form is reported, and the advice mends it")
    func secondCluster() throws {
        let field = try ZooKeeperField(of: 3)
        let id = try field.formOneCluster()
        let (stray, rest) = (field.brokers[0], Array(field.brokers.dropFirst()))
        for broker in field.brokers { broker.kill() }
        field.zooKeeper.wipe()
        field.wipe([stray])
        try field.start([stray])
        try field.expectRefusal(of: rest[0], "this broker belongs to cluster \(id), but ZooKeeper")

        field.zooKeeper.kill()
        try field.start(rest)
        try field.zooKeeper.start()
        try field.until("a running broker says it") {
            field.hasLogged("error: broker-3 this broker belongs")
        }
        #expect(field.zooKeeper.children(of: "/kafka/brokers/ids") == ["1"])

        try field.stop([stray])
        field.zooKeeper["/kafka/cluster/id"] = nil
        field.wipe([stray])
        #expect(try field.formOneCluster() == id)
    }

    @Test(
        "wiped brokers found a new cluster only when all of them are back empty",
        arguments: [true, false])
    func wipedBrokers(hasIDs: Bool) throws {
        let field = try ZooKeeperField(of: 3, hasIDs: hasIDs)
        let id = try field.formOneCluster()
        let listed = field.zooKeeper.children(of: "/kafka/brokers/ids")
        #expect(listed == (hasIDs ? ["1", "2", "3"] : ["1001", "1002", "1003"]))
        field.wipe(field.brokers)
        for broker in field.brokers.prefix(2) { broker.start() }
        try field.scene.pass(milliseconds: 12_000)
        #expect(
            field.brokers.allSatisfy { !$0.isUp } && field.hasLogged("waiting for cluster \(id)"))
        #expect(try field.formOneCluster() != id)
        #expect(field.zooKeeper.children(of: "/kafka/brokers/ids") == listed)
    }

    @Test("a single broker keeps its generated id, also without ZooKeeper or its disk")
    func single() throws {
        let field = try ZooKeeperField(of: 1, hasIDs: false)
        let id = try field.formOneCluster()
        field.zooKeeper.kill()
        try field.stop(field.brokers)
        try field.start(field.brokers)
        #expect(field.brokers[0].image?.isActive(BrokerID(1001)) == true)
        try field.zooKeeper.start()
        field.wipe(field.brokers)
        #expect(try field.formOneCluster() != id)
        #expect(field.zooKeeper.children(of: "/kafka/brokers/ids") == ["1001"])
    }

    @Test(
        "a second process with a broker's id is refused, also while that broker cannot reach ZooKeeper"
    )
    func duplicate() throws {
        let field = try ZooKeeperField(of: 1)
        let id = try field.formOneCluster()
        let twin = try field.broker(1, on: "twin")
        try field.expectRefusal(of: twin, "another process on broker-1 is broker 1")

        field.scene.fabric.close(from: "broker-1", to: MockZooKeeper.host)
        twin.start()
        try field.scene.pass(milliseconds: 15_000)
        #expect(field.hasLogged("another process on broker-1 is broker 1 of cluster \(id)"))
        #expect(field.zooKeeper["/kafka/cluster/id"]?.contains("twin") == false)
        field.scene.fabric.openAll()
        try field.until("the twin gives up") { twin.isDown }
        #expect(try field.formOneCluster() == id)
    }

    @Test(
        "a ZooKeeper with Kafka's state is left as it is",
        arguments: [
            ["/cluster", "/cluster/id"], ["/controller_epoch"],
            ["/brokers/topics", "/brokers/topics/t"],
            ["/config/users", "/config/users/u"], ["/kafka-acl", "/kafka-acl/Topic"],
        ], [true, false])
    func kafkaState(paths: [String], hasIDs: Bool) throws {
        let field = try ZooKeeperField(of: 1, hasIDs: hasIDs)
        for path in paths { field.zooKeeper["/kafka" + path] = #"{"version":"1","id":"kafka"}"# }
        let before = field.zooKeeper.znodes
        try field.expectRefusal(of: field.brokers[0], "docs/operating/migration.md")
        #expect(field.zooKeeper.znodes == before)
    }

    @Test("so is one where Kafka has run since Apus did", arguments: [true, false])
    func kafkaSince(isWiped: Bool) throws {
        let field = try ZooKeeperField(of: 1)
        try field.formOneCluster()
        try field.stop(field.brokers)
        if isWiped { field.wipe(field.brokers) }
        for path in ["/controller_epoch", "/controller"] { field.zooKeeper["/kafka" + path] = "1" }
        let before = field.zooKeeper.znodes
        try field.expectRefusal(of: field.brokers[0], "docs/operating/migration.md")
        #expect(field.zooKeeper.znodes == before)
    }

    @Test("a log directory of Kafka with ZooKeeper is left as it is", arguments: [true, false])
    func kafkaDirectory(hasIDs: Bool) throws {
        let field = try ZooKeeperField(of: 1, hasIDs: hasIDs)
        let disk = SimulatedDisk()
        try disk.createDirectoryDurably("/data")
        try disk.replace(
            "/data/meta.properties", with: Bytes("version=0\nbroker.id=1\ncluster.id=k\n"))
        field.brokers[0].change { $0 = disk.state }
        try field.expectRefusal(of: field.brokers[0], "docs/operating/migration.md")
        #expect(field.brokers[0].content.changeCount == disk.state.changeCount)
        #expect(field.zooKeeper.znodes.isEmpty)
    }

    @Test("one broker at a time leaves ZooKeeper for settings of KRaft")
    func leaving() throws {
        let field = try ZooKeeperField(of: 3)
        let id = try field.formOneCluster()
        var nodes = field.brokers
        let servers = nodes.map { "\($0.host):9792" }.joined(separator: ",")
        for (place, old) in nodes.enumerated() {
            try field.stop([old])
            nodes[place] = try field.broker(
                old.id, on: old.host,
                "zookeeper.connect=", "process.roles=broker,controller",
                "controller.listener.names=QUORUM",
                "listeners=PLAINTEXT://\(old.host):9092,QUORUM://\(old.host):9792",
                "node.id=\(old.id)",
                "controller.quorum.bootstrap.servers=\(servers)")
            nodes[place].change { $0 = old.backUp() }
            try field.start(nodes)
        }
        #expect(nodes.allSatisfy { $0.image?.clusterID == id })
        #expect(try field.voters(askedAt: nodes[0]).count == 3)
        #expect(field.zooKeeper.children(of: "/kafka/apus/nodes") == [])
    }

    @Test("two clusters that were formatted with one id are reported")
    func formattedApart() throws {
        let field = try ZooKeeperField(of: 2)
        for broker in field.brokers {
            let disk = SimulatedDisk()
            let words = [
                "node.id=\(broker.id)", "log.dirs=/data", "controller.listener.names=QUORUM",
                "listeners=PLAINTEXT://\(broker.host):9092,QUORUM://\(broker.host):9792",
            ].flatMap { ["--override", $0] }
            let line = DaemonCommandLine(.brokerd, files: disk, hostName: broker.host)
            guard
                case .format(let format) = line.parse(words + ["--format", "one", "--standalone"])
            else { throw Violation("the settings are refused") }
            try format.run(SimulatedWorld(disk: disk, seed: UInt64(broker.id)).world)
            broker.change { $0 = disk.state }
        }
        try field.start(field.brokers)
        try field.until("it is logged") { field.hasLogged("two clusters with one id") }
    }

    @Test("what old tools write to ZooKeeper later is reported")
    func oldTools() throws {
        let field = try ZooKeeperField(of: 1)
        try field.formOneCluster()
        for path in ["/kafka/kafka-acl", "/kafka/kafka-acl/Topic"] { field.zooKeeper[path] = "" }
        try field.until("it is logged") {
            field.hasLogged("/kafka/kafka-acl in ZooKeeper has no effect")
        }
    }

    @Test(
        "a ZooKeeper that wants a login stops an empty broker, but no member",
        arguments: [ZooKeeperCode.noAuth, .loginRequired])
    func login(code: ZooKeeperCode) throws {
        let field = try ZooKeeperField(of: 2)
        try field.start(field.brokers.prefix(1))
        try field.stop(field.brokers)
        field.zooKeeper.refusal = code
        try field.expectRefusal(of: field.brokers[1], "asks for a login")
        try field.start(field.brokers.prefix(1))
    }
}

import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("A broker reports its cordoned log directories (KIP-1066)") struct CordonReportTests {
    @Test("DescribeLogDirs 5 names them", arguments: ["", "*"])
    func described(cordoned: String) throws {
        let fixture = try BrokerFixture(["cordoned.log.dirs=\(cordoned)"])
        let response = try fixture.connect().call(DescribeLogDirsRequest(), version: 5)
        #expect(response.results.map(\.isCordoned) == [cordoned == "*"])
    }

    @Test("at metadata.version 4.3 the controller learns of a cordon in the properties file")
    func heartbeat() throws {
        let cluster = try ClusterFixture(
            of: 2, ["cordoned.log.dirs=*", "broker.heartbeat.interval.ms=50"])
        let id = "\(UUID128.random(PosixRandom()))"
        for node in 1...2 {
            removeTree("\(cluster.directory)/\(node)")
            try cluster.format(node, as: id, "--release-version", "4.3")
        }
        try cluster.start([1, 2])
        var request = CreateTopicsRequest()
        request.validateOnly = true
        request.topics = [.with { ($0.name, $0.numPartitions, $0.replicationFactor) = ("t", 1, 1) }]
        let client = try cluster.connect(to: 1)
        try eventually {
            try client.call(request).topics.first?.errorCode
                == ErrorCode.invalidReplicationFactor.rawValue
        }
    }
}

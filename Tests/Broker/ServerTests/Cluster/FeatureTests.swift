import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusDaemon
@testable import ApusServer

@Suite("Features of a cluster", .serialized) struct FeatureTests {
    private func levels(_ client: TestClient) throws -> [String] {
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = ("t", "1")
        return try client.call(request, version: 4).finalizedFeatures.map {
            "\($0.name) \($0.maxVersionLevel)"
        }
    }

    private func update(
        _ levels: [(String, Int16)], at client: TestClient, version: Int16 = 2
    ) throws -> (code: ErrorCode?, message: String?) {
        var request = UpdateFeaturesRequest()
        request.featureUpdates = levels.map { name, level in
            var update = UpdateFeaturesRequest.FeatureUpdateKey()
            (update.feature, update.maxVersionLevel) = (name, level)
            return update
        }
        let answer = try client.call(request, version: version)
        return (ErrorCode(rawValue: answer.errorCode), answer.errorMessage)
    }

    /// Joins a group of the new protocol; returns the error.
    private func join(_ client: TestClient) throws -> Int16 {
        var request = ConsumerGroupHeartbeatRequest()
        (request.groupId, request.memberId) = ("g", "m")
        request.rebalanceTimeoutMs = 60_000
        request.subscribedTopicNames = ["t"]
        request.topicPartitions = []
        return try client.call(request, version: 1).errorCode
    }

    @Test(
        "a cluster that begins as one of Kafka 3.9 is raised once all controllers have registered")
    func upgrade() throws {
        let cluster = try ClusterFixture(of: 3)
        let id = "\(UUID128.random(PosixRandom()))"
        for node in 1...3 {
            removeTree("\(cluster.directory)/\(node)")
            try cluster.format(node, as: id, "--release-version", "3.9")
        }
        try cluster.start([1, 2])
        let client = try cluster.connect(to: 1)
        #expect(try levels(client) == ["metadata.version 21"])
        #expect(try levels(cluster.connect(toControllerOf: 2)) == ["metadata.version 21"])
        #expect(try join(client) == ErrorCode.unsupportedVersion.rawValue)
        let newest: [(String, Int16)] = [("metadata.version", 29), ("group.version", 1)]
        let refusal = try update(newest, at: client)
        #expect(refusal.code == .invalidUpdateVersion)
        #expect(refusal.message?.contains("has not registered") == true, "\(refusal)")

        try cluster.start([3])
        try eventually { try update(newest, at: cluster.connect(to: 3)).code == .noError }
        for node in 1...3 {
            let raised = ["group.version 1", "metadata.version 29"]
            try eventually { try levels(cluster.connect(to: node)) == raised }
        }
        try client.createTopic("t")
        try eventually { try join(client) != ErrorCode.unsupportedVersion.rawValue }
        cluster.stopAll()
        try cluster.start([1, 2, 3])
        try eventually {
            try levels(cluster.connect(to: 1)) == ["group.version 1", "metadata.version 29"]
        }
    }

    @Test(
        "voters by configuration are in the log once kraft.version is raised, and can change then")
    func quorumVersion() async throws {
        let cluster = try ClusterFixture(of: 3)
        try cluster.start([1, 2, 3])
        let client = try cluster.connect(to: 1)
        #expect(try !levels(client).contains("kraft.version 1"))
        // Each controller has to say first that it knows the version.
        var answer: (code: ErrorCode?, message: String?) = (nil, nil)
        try? await eventually {
            answer = try update([("kraft.version", 1)], at: client)
            return answer.code == .noError
        }
        #expect(answer.code == .noError, "\(answer)")
        for node in 1...3 {
            try await eventually {
                try levels(cluster.connect(to: node)).contains("kraft.version 1")
            }
        }
        #expect(try update([("kraft.version", 0)], at: client).code == .invalidUpdateVersion)
        let follower = try await cluster.quorum(asked: 1).leader % 3 + 1
        _ = try await cluster.apus("quorum", "remove", "\(follower)", of: 1)
        let voters = try await cluster.quorum(asked: 1).voters
        #expect(voters.count == 2 && voters[follower] == nil)
    }

    @Test("a broker alone changes its features, in every version of the request")
    func alone() throws {
        let fixture = try BrokerFixture()
        let client = try fixture.connect()
        #expect(try update([("metadata.version", 26)], at: client, version: 0).code == .noError)
        #expect(try levels(client).contains("metadata.version 26"))
        #expect(try update([("metadata.version", 25)], at: client, version: 1).code != .noError)
        #expect(try update([("metadata.version", 34)], at: client).code == .invalidUpdateVersion)
        try fixture.restart()
        #expect(try levels(fixture.connect()).contains("metadata.version 26"))
    }

    @Test("an idle controller writes records without content only where it is asked to")
    func idle() throws {
        func end(_ fixture: BrokerFixture) throws -> Int64 {
            let answer = try fixture.connect().call(DescribeQuorumRequest())
            return try #require(answer.topics.first?.partitions.first).highWatermark
        }
        let fixture = try BrokerFixture(["metadata.max.idle.interval.ms=10"])
        let start = try end(fixture)
        try eventually { try end(fixture) > start + 3 }
        try fixture.restart(with: [])
        let quiet = try end(fixture)
        try fixture.connect().createTopic("t")
        // The topic and its partition.
        #expect(try end(fixture) == quiet + 2)
    }

    @Test(
        "--format refuses levels that this release does not know",
        arguments: [
            (["--release-version", "3.2"], "3.3-IV3 to 4.4-IV2"),
            (["--release-version", "x"], "release of Kafka"),
            (["--feature", "metadata.version=34"], "3.3-IV3 to 4.4-IV2"),
            (["--feature", "x=1"], "no feature x"),
            (["--feature", "group.version"], "NAME=LEVEL"), (["--feature"], "NAME=LEVEL"),
        ])
    func format(options: [String], reason: String) {
        let command = DaemonCommandLine(.brokerd, files: PosixFileSystem(), hostName: "localhost")
        let id = "\(UUID128.random(PosixRandom()))"
        guard case .fail(let lines) = command.parse(["--format", id] + options) else {
            Issue.record("\(options) was taken")
            return
        }
        #expect(lines.count == 1 && lines[0].contains(reason), "\(lines)")
    }
}

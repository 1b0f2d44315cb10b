import ApusCoordination
import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusMetadata

@Suite("Nodes that lack one of the cluster's features") struct NodeFeatureTests {
    private let streams = SupportedFeatures.streams
    private let older = SupportedFeatures.all.filter { $0.name != "share.version" }
    private let withoutStreams = SupportedFeatures.all.filter { $0.name != "streams.version" }

    private func cluster(with feature: String, at level: Int16 = 1) throws -> Scenario {
        try Scenario(
            brokers: 0,
            settings: ControllerSettings(
                initialFeatures: [FeatureLevel(name: feature, level: level)],
                supportedFeatures: SupportedFeatures.all))
    }

    /// Registers a broker and unfences it. Returns the error of the registration.
    @discardableResult
    private func join(
        _ id: Int32, with ranges: [FeatureRange], hasHeardOthers: Bool = true,
        in cluster: inout Scenario
    ) throws -> ErrorCode? {
        var request = Scenario.registration(broker: id, incarnation: UInt64(cluster.log.count))
        request.features = ranges.map { .init($0) }
        let context = DecisionContext(
            random: cluster.random, nextOffset: cluster.context.nextOffset,
            isHeard: { _ in hasHeardOthers })
        let response = cluster.commit(cluster.machine.registerBroker(request, context))
        if response.errorCode == 0 {
            let epoch = BrokerEpoch(response.brokerEpoch)
            cluster.commit(try cluster.machine.unfenceBroker(BrokerID(id), epoch: epoch))
        }
        return ErrorCode(rawValue: response.errorCode)
    }

    /// Creates a coordinator's topic.
    private func use(_ topic: String, in used: inout Scenario) {
        var request = CreateTopicsRequest()
        request.topics = [Scenario.topic(topic)]
        used.commit(used.machine.createTopics(request, used.context))
    }

    @Test(
        "share groups and streams groups start on from Kafka 4.2, and by default",
        arguments: ["share.version", "streams.version"])
    func initialLevels(feature: String) {
        func level(_ release: String?) -> Int16? {
            var features = InitialFeatures()
            if let release { #expect(features.set(release: release) == nil) }
            return features.others.first { $0.name == feature }?.level
        }
        #expect([nil, "4.1", "4.2", "4.3"].map(level) == [1, nil, 1, 1])
    }

    @Test("an older broker turns share groups off while they are unused")
    func olderBroker() throws {
        var cluster = try cluster(with: "share.version")
        try join(0, with: SupportedFeatures.all, in: &cluster)
        #expect(SupportedFeatures.hasShareGroups(cluster.image))
        #expect(try join(1, with: older, in: &cluster) == .noError)
        #expect(!SupportedFeatures.hasShareGroups(try cluster.imageOfReader()))
    }

    @Test("so does an older controller, which would refuse older brokers when it leads")
    func olderController() throws {
        var cluster = try cluster(with: "share.version")
        var request = ControllerRegistrationRequest()
        request.features = SupportedFeatures.all.map { .init($0) }
        cluster.commit(cluster.machine.registerController(request))
        #expect(SupportedFeatures.hasShareGroups(cluster.image))
        request.features = older.map { .init($0) }
        cluster.commit(cluster.machine.registerController(request))
        #expect(!SupportedFeatures.hasShareGroups(cluster.image))
    }

    @Test("an older broker is refused once share groups have state, or at level 2")
    func usedShareGroups() throws {
        var used = try cluster(with: "share.version")
        try join(0, with: SupportedFeatures.all, in: &used)
        use(CoordinatorTopic.shareStates, in: &used)
        #expect(try join(1, with: older, in: &used) == .unsupportedVersion)
        #expect(SupportedFeatures.hasShareGroups(used.image))
        var raised = try cluster(with: "share.version", at: 2)
        #expect(try join(1, with: older, in: &raised) == .unsupportedVersion)
    }

    @Test("an older broker turns streams groups off until any group exists")
    func unusedStreamsGroups() throws {
        var cluster = try cluster(with: streams.name)
        try join(0, with: SupportedFeatures.all, in: &cluster)
        #expect(try join(1, with: withoutStreams, in: &cluster) == .noError)
        #expect(!SupportedFeatures.hasStreamsGroups(cluster.image))
    }

    @Test("after that a broker may lack streams.version only if no other running broker has it")
    func usedStreamsGroups() throws {
        var cluster = try cluster(with: streams.name)
        try join(0, with: SupportedFeatures.all, in: &cluster)
        use(CoordinatorTopic.offsets, in: &cluster)
        #expect(try join(0, with: withoutStreams, in: &cluster) == .noError)
        try join(1, with: SupportedFeatures.all, in: &cluster)
        #expect(try join(2, with: withoutStreams, in: &cluster) == .unsupportedVersion)
        #expect(try join(2, with: withoutStreams, hasHeardOthers: false, in: &cluster) == .noError)
        #expect(SupportedFeatures.hasStreamsGroups(cluster.image))
    }

    @Test("streams.version can be lowered and raised")
    func lowering() throws {
        var cluster = try cluster(with: streams.name)
        try join(0, with: SupportedFeatures.all, in: &cluster)
        func update(to level: Int16, _ change: FeatureChange) -> ErrorCode? {
            var request = UpdateFeaturesRequest()
            request.featureUpdates = [
                .with {
                    ($0.feature, $0.maxVersionLevel) = ("streams.version", level)
                    $0.upgradeType = change.rawValue
                }
            ]
            let decision = cluster.machine.updateFeatures(request, cluster.context)
            return ErrorCode(rawValue: cluster.commit(decision).errorCode)
        }
        #expect(update(to: 2, .upgrade) == .invalidUpdateVersion)
        #expect(update(to: 0, .safeDowngrade) == .noError)
        #expect(update(to: 1, .upgrade) == .noError)
    }
}

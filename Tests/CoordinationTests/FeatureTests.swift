import ApusPrimitives
import ApusWireProtocol
import Testing

@testable import ApusCoordination
@testable import ApusMetadata

@Suite("Features change where every node can work with them") struct FeatureTests {
    private static let settings = ControllerSettings(supportedFeatures: [
        MetadataVersion.supportedFeature,
        FeatureRange(name: "eligible.leader.replicas.version", minimum: 0, maximum: 1),
        FeatureRange(name: "group.version", minimum: 0, maximum: 1),
    ])

    /// A cluster with broker 0, which knows what this release knows.
    private func cluster(at version: Int16 = 25) throws -> Scenario {
        let settings = ControllerSettings(
            initialMetadataVersion: MetadataVersion(rawValue: version),
            supportedFeatures: Self.settings.supportedFeatures)
        var cluster = try Scenario(brokers: 0, settings: settings)
        try register(0, knowing: 7...max(29, version), in: &cluster)
        return cluster
    }

    private func register(
        _ broker: Int32, knowing levels: ClosedRange<Int16>, in cluster: inout Scenario
    ) throws {
        var request = Scenario.registration(broker: broker)
        request.features = [
            ("metadata.version", levels), ("group.version", 0...1), ("kraft.version", 0...1),
        ].map {
            var feature = BrokerRegistrationRequest.Feature()
            (feature.name, feature.minSupportedVersion) = ($0, $1.lowerBound)
            feature.maxSupportedVersion = $1.upperBound
            return feature
        }
        let response = cluster.commit(cluster.machine.registerBroker(request, cluster.context))
        #expect(response.errorCode == 0)
    }

    private func register(
        controller id: Int32, knowing levels: ClosedRange<Int16>, in cluster: inout Scenario
    ) -> Int16 {
        var feature = ControllerRegistrationRequest.Feature()
        feature.name = "metadata.version"
        (feature.minSupportedVersion, feature.maxSupportedVersion) = (
            levels.lowerBound, levels.upperBound
        )
        var request = ControllerRegistrationRequest()
        (request.controllerId, request.features) = (id, [feature])
        return cluster.commit(cluster.machine.registerController(request)).errorCode
    }

    /// Asks for levels; returns the error's name.
    private func update(
        _ levels: [(String, Int16)], _ change: FeatureChange = .upgrade, voters: [Int32] = [],
        isTrial: Bool = false, in cluster: inout Scenario
    ) -> ErrorCode? {
        var request = UpdateFeaturesRequest()
        request.validateOnly = isTrial
        request.featureUpdates = levels.map { name, level in
            var update = UpdateFeaturesRequest.FeatureUpdateKey()
            (update.feature, update.maxVersionLevel) = (name, level)
            update.upgradeType = change.rawValue
            return update
        }
        let context = DecisionContext(
            random: cluster.random, nextOffset: cluster.context.nextOffset,
            otherVoters: { voters.map { BrokerID($0) } })
        let response = cluster.commit(cluster.machine.updateFeatures(request, context))
        #expect(response.results.allSatisfy { $0.errorCode == response.errorCode })
        return ErrorCode(rawValue: response.errorCode)
    }

    @Test("all that is named changes together, and readers of the log come to the same")
    func upgrade() throws {
        var cluster = try cluster()
        let levels: [(String, Int16)] = [("metadata.version", 27), ("group.version", 1)]
        #expect(update(levels, isTrial: true, in: &cluster) == .noError)
        #expect(cluster.image.metadataVersion.rawValue == 25)
        #expect(update(levels, in: &cluster) == .noError)
        #expect(try cluster.imageOfReader().metadataVersion.description == "4.1-IV1")
        #expect(try cluster.imageOfReader().features["group.version"] == 1)
        // Level 0 is off. A level that is there already needs no record.
        #expect(update([("group.version", 0)], .safeDowngrade, in: &cluster) == .noError)
        #expect(cluster.image.features["group.version"] == nil)
        let count = cluster.log.count
        #expect(update([("metadata.version", 27)], in: &cluster) == .noError)
        #expect(cluster.log.count == count)
    }

    @Test("one broker that does not know a level keeps all that was named from changing")
    func olderBroker() throws {
        var cluster = try cluster()
        try register(1, knowing: 1...25, in: &cluster)
        let count = cluster.log.count
        let levels: [(String, Int16)] = [("group.version", 1), ("metadata.version", 26)]
        #expect(update(levels, in: &cluster) == .invalidUpdateVersion)
        #expect(cluster.log.count == count)
    }

    @Test(
        "a controller that has not registered, or does not know the level, keeps it from changing")
    func controllers() throws {
        var cluster = try cluster()
        func upgrade() -> ErrorCode? {
            update([("metadata.version", 26)], voters: [101, 102], in: &cluster)
        }
        #expect(upgrade() == .invalidUpdateVersion)
        #expect(register(controller: 101, knowing: 7...29, in: &cluster) == 0)
        #expect(upgrade() == .invalidUpdateVersion)
        #expect(register(controller: 102, knowing: 7...25, in: &cluster) == 0)
        #expect(upgrade() == .invalidUpdateVersion)
        // Its next life is of a newer release.
        #expect(register(controller: 102, knowing: 7...26, in: &cluster) == 0)
        #expect(upgrade() == .noError)
    }

    @Test(
        "from 4.4-IV2 on, a controller that is not a voter can be unregistered",
        arguments: [
            (33, 103, ErrorCode.noError), (32, 103, .unsupportedVersion),
            (33, 101, .invalidRequest),
            (33, 102, .invalidRequest), (33, 104, .controllerIdNotRegistered),
        ] as [(Int16, Int32, ErrorCode)])
    func unregistration(level: Int16, id: Int32, expected: ErrorCode) throws {
        var cluster = try cluster(at: level)
        for id: Int32 in 101...103 { _ = register(controller: id, knowing: 7...33, in: &cluster) }
        let context = DecisionContext(
            random: cluster.random, nextOffset: cluster.context.nextOffset,
            controller: BrokerID(101), otherVoters: { [BrokerID(102)] })
        let decision = cluster.machine.unregisterController(.with { $0.controllerId = id }, context)
        #expect(cluster.commit(decision).errorCode == expected.rawValue)
        let left = try cluster.imageOfReader().controllers.keys.map(\.rawValue)
        #expect(left == (expected == .noError ? [101, 102] : [101, 102, 103]))
    }

    @Test("a new cluster takes its levels from the snapshot at offset 0, where Kafka 4.4 puts them")
    func formattedByKafka() throws {
        let files = MemoryFileSystem(capacity: 1 << 20, clock: PosixClock())
        let log = SnapshotFiles(directory: "/data/\(MetadataLog.partition)", files: files)
        try files.createDirectory(log.directory)
        try log.writeFounding(of: VoterSet([]), clusterID: "c")
        #expect(try InitialFeatures(in: "/data", files) == nil)
        _ = try log.write(
            MetadataSnapshot(
                .founding, of: try cluster(at: 33).image, lastAppended: Timestamp(0),
                quorum: (kraftVersion: 0, voters: VoterSet([]))))
        #expect(try InitialFeatures(in: "/data", files)?.metadataVersion.rawValue == 33)
    }

    @Test("below 3.7 controllers cannot register, and only brokers are asked")
    func old() throws {
        var cluster = try cluster(at: 14)
        #expect(
            register(controller: 101, knowing: 7...29, in: &cluster)
                == ErrorCode.unsupportedVersion.rawValue)
        #expect(update([("metadata.version", 15)], voters: [101], in: &cluster) == .noError)
        #expect(register(controller: 101, knowing: 7...29, in: &cluster) == 0)
    }

    @Test(
        "a downgrade has to be asked for, and never loses what was written",
        arguments: [
            (29, 25, FeatureChange.upgrade, ErrorCode.invalidUpdateVersion),
            (29, 25, .safeDowngrade, .noError), (29, 25, .unsafeDowngrade, .noError),
            (25, 23, .safeDowngrade, .noError), (25, 22, .safeDowngrade, .invalidUpdateVersion),
            (25, 22, .unsafeDowngrade, .invalidUpdateVersion),
            (22, 17, .safeDowngrade, .noError), (22, 16, .safeDowngrade, .invalidUpdateVersion),
            (25, 26, .safeDowngrade, .invalidUpdateVersion),
            (7, 6, .unsafeDowngrade, .invalidUpdateVersion),
            (31, 30, .safeDowngrade, .noError), (32, 31, .safeDowngrade, .invalidUpdateVersion),
            (33, 32, .safeDowngrade, .invalidUpdateVersion),
            (25, 30, .upgrade, .invalidUpdateVersion),
        ] as [(Int16, Int16, FeatureChange, ErrorCode)])
    func downgrade(from: Int16, to: Int16, change: FeatureChange, expected: ErrorCode) throws {
        var cluster = try cluster(at: from)
        #expect(update([("metadata.version", to)], change, in: &cluster) == expected)
        #expect(cluster.image.metadataVersion.rawValue == (expected == .noError ? to : from))
    }

    @Test("what no node knows and what is named twice is refused")
    func refused() throws {
        var cluster = try cluster()
        #expect(update([("none", 1)], in: &cluster) == .invalidUpdateVersion)
        #expect(update([("group.version", -1)], in: &cluster) == .invalidUpdateVersion)
        let twice: [(String, Int16)] = [("group.version", 1), ("group.version", 0)]
        #expect(update(twice, in: &cluster) == .invalidRequest)
    }

    @Test(
        "the quorum's own version rises to 1 when every voter knows it, and never goes back",
        arguments: [
            (0, 1, [], ErrorCode.noError, true), (0, 1, [2], .invalidUpdateVersion, false),
            (0, 0, [2], .noError, false), (1, 1, [], .noError, false),
            (1, 0, [], .invalidUpdateVersion, false), (0, 2, [], .invalidUpdateVersion, false),
        ] as [(Int16, Int16, [Int32], ErrorCode, Bool)])
    func quorumVersion(
        from old: Int16, to new: Int16, behind: [Int32], expected: ErrorCode, writesVoters: Bool
    ) throws {
        let cluster = try cluster()
        var request = UpdateFeaturesRequest()
        var update = UpdateFeaturesRequest.FeatureUpdateKey()
        (update.feature, update.maxVersionLevel) = ("kraft.version", new)
        request.featureUpdates = [update]
        let context = DecisionContext(
            random: cluster.random, nextOffset: cluster.context.nextOffset, kraftVersion: old,
            unreadyVoters: { behind.map { BrokerID($0) } })
        let decision = cluster.machine.updateFeatures(request, context)
        #expect(decision.response.errorCode == expected.rawValue)
        #expect(decision.writesVoters == writesVoters && decision.records.isEmpty)
        request.validateOnly = true
        #expect(!cluster.machine.updateFeatures(request, context).writesVoters)
    }

    @Test("a release stands for its last level")
    func names() {
        let levels = ["3.3", "3.9", "4.0", "4.0-IV1", "27", "3.3-IV0", "4.4"].map {
            MetadataVersion(text: $0)?.rawValue
        }
        #expect(levels == [7, 21, 25, 23, 27, 4, 33])
        for text in ["", "4.9", "level 0", "4.0-IV", "x"] {
            #expect(MetadataVersion(text: text) == nil, "\(text)")
        }
    }
}

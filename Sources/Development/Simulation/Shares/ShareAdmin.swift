internal import ApusPrimitives
internal import ApusWireProtocol

/// Creates a share group's topics and sets its configuration, and at the end watches its lag.
///
/// The dead-letter topic is unusable at times: it may be created late, and may have a single replica.
///
/// `@unchecked Sendable`: see `SideClient`.
final class ShareAdmin: SideClient, @unchecked Sendable {
    typealias Offsets = DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition

    private let rules: ShareRules
    /// The topic and the configuration exist.
    private(set) var isReady = false
    /// By partition, from the last response.
    private(set) var offsets: [Int: Offsets] = [:]

    init(_ rules: ShareRules, in scene: ClusterScene, seed: UInt64) {
        self.rules = rules
        super.init("admin", pace: 50...200, in: scene, seed: seed)
    }

    override func step() {
        create(rules.topicRequest(nodes: scene.nodes.count)) { [self] in configure() }
    }

    private func create(_ request: CreateTopicsRequest, then done: @escaping @Sendable () -> Void) {
        link.askAnyone(request, version: 5) { [self] result in
            let code = try? result.get().topics.first?.errorCode
            let exists = code == ErrorCode.topicAlreadyExists.rawValue
            if exists || succeeded(code, "CreateTopics", allowing: [.invalidReplicationFactor]) {
                return done()
            }
            link.later(100...100) { [self] in create(request, then: done) }
        }
    }

    private func configure() {
        link.askAnyone(rules.request, version: 1) { [self] result in
            let response = try? result.get().responses.first
            guard succeeded(response?.errorCode, "configuring (\(response?.errorMessage ?? ""))")
            else {
                return stepLater()
            }
            isReady = true
            guard rules.hasDeadLetters else { return }
            let request = CreateTopicsRequest(
                ShareRules.deadLetterTopic, partitions: 1,
                replicas: random.chance(2) ? 1 : scene.nodes.count,
                configuration: [("errors.deadletterqueue.group.enable", "true")]
                    + rules.topicSettings)
            link.later(random.chance(2) ? 0...0 : 2000...8000) { [self] in create(request) {} }
        }
    }

    /// Asks for the group's offsets from now on.
    func watchLag() { scene.onLoop { [self] in describe() } }

    private func describe() {
        var group = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup()
        (group.groupId, group.topics) = (ShareRules.group, nil)
        var request = DescribeShareGroupOffsetsRequest()
        request.groups = [group]
        let coordinator = scene.nodes.coordinator(of: ShareRules.group)?.leader ?? -1
        link.ask(coordinator, request, version: 1) { [self] result in
            let found = try? result.get().groups.first
            offsets = [:]
            if succeeded(
                found?.errorCode, "DescribeShareGroupOffsets", allowing: [.groupIdNotFound])
            {
                for part in found?.topics.flatMap(\.partitions) ?? []
                where succeeded(part.errorCode, "describing a partition") {
                    offsets[Int(part.partitionIndex)] = part
                }
            }
            link.later(200...400) { [self] in describe() }
        }
    }
}

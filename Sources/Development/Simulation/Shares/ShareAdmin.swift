internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Creates a share group's topics and sets its configuration, and at the end watches its lag and discards the records
/// that it keeps.
///
/// The dead-letter topic is unusable at times: it may be created late, and may have a single replica.
///
/// `@unchecked Sendable`: see `SideClient`.
final class ShareAdmin: SideClient, @unchecked Sendable {
    typealias Offsets = DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition

    private let ledger: ShareLedger
    private var rules: ShareRules { ledger.rules }
    /// The topic and the configuration exist.
    private(set) var isReady = false
    /// By partition, from the last response.
    private(set) var offsets: [Int: Offsets] = [:]

    init(_ ledger: ShareLedger, in scene: ClusterScene, seed: UInt64) {
        self.ledger = ledger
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
            let kept = offsets.sorted { $0.key < $1.key }.flatMap { index, part in
                stride(from: 1, to: part.keptOffsets.count, by: 2).map {
                    (partition: index, offsets: part.keptOffsets[$0 - 1]...part.keptOffsets[$0])
                }
            }
            discard(kept[...])
        }
    }

    private func discard(_ kept: ArraySlice<(partition: Int, offsets: ClosedRange<Int64>)>) {
        guard let (index, range) = kept.first else {
            return link.later(200...400) { [self] in describe() }
        }
        ledger.kept[index].formUnion(range)
        var request = ResendShareRecordsRequest()
        (request.groupId, request.action) = (ShareRules.group, ResendAction.discardKept.rawValue)
        (request.topic, request.partition) = (ShareRules.topic, Int32(index))
        (request.firstOffset, request.lastOffset) = (range.lowerBound, range.upperBound)
        let leader = partition(ShareRules.topic, Int32(index))?.leader.rawValue ?? -1
        link.ask(leader, request, version: 0) { [self] _ in discard(kept.dropFirst()) }
    }
}

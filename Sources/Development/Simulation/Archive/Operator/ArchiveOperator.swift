internal import ApusHealth
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// The person who looks after an `ArchiveSeed`'s cluster. They know only what `apus` would print: responses,
/// their messages, and the findings of the health check. They do whatever those advise.
///
/// Each call drives the scene until it is done. As the manual says, a command that fails is run again.
final class ArchiveOperator {
    unowned let seed: ArchiveSeed
    /// Every sentence since the last accident.
    private(set) var heard: [String] = []
    /// Gets the plan of each restore that has finished.
    var whenRestored: (ManageArchiveResponse) -> Void = { _ in }

    /// Why a verification has last failed.
    var lastObstacle = ""

    /// The operator gives up on an advice after following it this often.
    private static let attemptLimit = 4

    init(of seed: ArchiveSeed) { self.seed = seed }

    var scene: ClusterScene { seed.scene }

    func forget() { heard = [] }

    // MARK: Looking

    /// What `apus cluster` and `apus archive status` say is wrong with the archive. It leaves out failed
    /// reads, which are reported for a while after any mishap of the bucket.
    func complaints() throws(Violation) -> [String] {
        var (facts, warnings) = (ClusterFacts(), [String]())
        for node in scene.nodes {
            let id = BrokerID(Int32(node.id))
            let request = DescribeLogDirsRequest.with { $0.topics = [] }
            let troubles = try seed.insist(on: request, version: 4) {
                id
            } until: { _ in
                true
            }
            facts.troubles.append((id, troubles.troubles))
            let status = ManageArchiveRequest(.describe)
            let response = try seed.insist(on: status, version: 0) {
                id
            } until: { _ in
                true
            }
            warnings += response.warnings
        }
        let findings = facts.findings.map(\.sentence).filter { $0.contains("archive") }
        let reads = facts.troubles.flatMap(\.troubles).filter { $0.kind == .archiveReadsFail }
        return hear(
            (findings + warnings).filter { one in !reads.contains { one.contains($0.name) } })
    }

    /// Waits as one does for an alert.
    ///
    /// - Parameter expected: no other advice counts, because a passing mishap of the bucket may cause one too.
    func waitForAdvice(_ expected: Advice? = nil) throws(Violation) {
        try seed.persist("the cluster reports the accident") { () throws(Violation) in
            try complaints().flatMap(Advice.all).contains { expected == nil || $0 == expected }
        }
    }

    @discardableResult func hear(_ sentences: [String]) -> [String] {
        for sentence in sentences where !heard.contains(sentence) {
            scene.trace?(.info, "the operator reads: \(sentence)")
            heard.append(sentence)
        }
        return sentences
    }

    // MARK: Obeying

    /// Takes the first steps, and then follows advice until there is none that is still worth a try.
    /// What a command advises comes before the steps that are waiting.
    func attend(beginningWith first: [Advice] = []) throws(Violation) {
        var (waiting, attempts) = (first, [Advice: Int]())
        while true {
            let isOpen = { [attempts] (one: Advice) in attempts[one, default: 0] < Self.attemptLimit
            }
            waiting = waiting.filter(isOpen)
            if waiting.isEmpty {
                waiting = Array(try complaints().flatMap(Advice.all).filter(isOpen).prefix(1))
            }
            guard let advice = waiting.first else { return }
            attempts[advice, default: 0] += 1
            scene.trace?(.info, "the operator follows: \(advice)")
            let next = try follow(advice).filter { $0 != advice }
            waiting = next + waiting.dropFirst(next.last?.isPreparation == true ? 0 : 1)
            try scene.pass(milliseconds: 300)
        }
    }

    /// Returns what the step advises in turn.
    private func follow(_ advice: Advice) throws(Violation) -> [Advice] {
        switch advice {
        case .resume: return try run(ManageArchiveRequest(.resume)).advised
        case .restore(let folder, let catalog): return try restore(folder, catalog: catalog).advised
        case .verify(let topic): return try verify(topic, skipsLost: false)
        case .skipLost(let topic): return try verify(topic, skipsLost: true)
        case .recreate: return try recreate()
        case .deleteTopics: try deleteTopics()
        case .useEmptyDisks:
            scene.replaceDisks(with: seed.newDisks())
            try seed.startNodes()
        case .createBucket: seed.check.bucket.exists = true
        case .unknown(let word):
            throw Violation("a message advises apus archive \(word), which the operator lacks")
        }
        return []
    }

    /// Repeats the request until it succeeds, or its refusal advises something else.
    private func run(_ request: ManageArchiveRequest) throws(Violation) -> ManageArchiveResponse {
        let response = try seed.insist(on: request, version: 0) {
            BrokerID(1)
        } until: {
            $0.errorCode == 0 || !$0.advised.isEmpty
        }
        hear(response.sentences)
        return response
    }

    @discardableResult
    func restore(_ folder: String?, catalog: Int64? = nil, isDrill: Bool = false) throws(Violation)
        -> ManageArchiveResponse
    {
        var request = ManageArchiveRequest(.planRestore)
        (request.folder, request.catalogNumber, request.isDrill) = (folder, catalog ?? -1, isDrill)
        let plan = try run(request)
        guard plan.errorCode == 0, plan.state == "restoring" else { return plan }
        (request.command, request.folder) = (ArchiveCommand.restore.rawValue, plan.folder)
        let response = try run(request)
        if response.errorCode == 0 { whenRestored(plan) }
        return response
    }

    /// The number of the last catalog before that time, as `apus archive restore --list` shows it.
    func catalog(before time: Timestamp, in folder: String) throws(Violation) -> Int64? {
        var request = ManageArchiveRequest(.listCatalogs)
        request.folder = folder
        return try run(request).catalogs.last { $0.timeMs < time.rawValue }?.number
    }

    /// Those of the clients, by name.
    func topics() throws(Violation) -> [MetadataResponse.MetadataResponseTopic] {
        let request = MetadataRequest.with { $0.topics = nil }
        let listed = try seed.insist(on: request, version: 12) { _ in true }
        return listed.topics.filter { !$0.isInternal }.sorted { $0.name ?? "" < $1.name ?? "" }
    }

    func deleteTopics() throws(Violation) {
        for topic in try topics() { try seed.deleteTopic(topic.topicId) }
    }

    /// The name of the cluster's folder, as `apus archive status` shows it.
    func folder() throws(Violation) -> String { try run(ManageArchiveRequest(.describe)).folder }

    // MARK: Settings

    /// - Parameters:
    ///   - value: nil removes the setting.
    ///   - topic: nil for all brokers.
    func set(_ name: String, to value: String?, of topic: String? = nil) throws(Violation) {
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = (topic == nil ? 4 : 2, topic ?? "")
        resource.configs = [
            .with { ($0.name, $0.value, $0.configOperation) = (name, value, value == nil ? 1 : 0) }
        ]
        let request = IncrementalAlterConfigsRequest.with { $0.resources = [resource] }
        try seed.insist(on: request, version: 1) { $0.responses.first?.errorCode == 0 }
    }
}

extension ManageArchiveRequest {
    init(_ command: ArchiveCommand) {
        self.init()
        (self.command, timeoutMs, isPolling) = (command.rawValue, 2000, true)
    }
}

extension ManageArchiveResponse {
    fileprivate var sentences: [String] { (errorMessage.map { [$0] } ?? []) + warnings }
    fileprivate var advised: [Advice] { sentences.flatMap(Advice.all) }
}

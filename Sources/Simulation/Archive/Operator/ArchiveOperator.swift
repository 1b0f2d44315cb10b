internal import ApusHealth
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// The person who looks after an `ArchiveSeed`'s cluster. They know only what `apus` would print: responses,
/// their messages, and the findings of the health check. They do whatever those advise.
///
/// Each call drives the scene until it is done. As the manual says, a command that fails is run again.
final class ArchiveOperator {
    private unowned let seed: ArchiveSeed
    /// Every sentence since the last accident.
    private(set) var heard: [String] = []
    /// Gets the plan of each restore that has finished.
    var whenRestored: (ManageArchiveResponse) -> Void = { _ in }

    /// The operator gives up on an advice after following it this often.
    private static let attemptLimit = 4

    init(of seed: ArchiveSeed) { self.seed = seed }

    private var scene: ClusterScene { seed.scene }

    func forget() { heard = [] }

    // MARK: Looking

    /// What `apus cluster` and `apus archive status` say is wrong with the archive.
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
        return hear(findings + warnings)
    }

    /// Waits as one does for an alert.
    func waitForComplaint() throws(Violation) {
        try seed.persist("the cluster reports the accident") { () throws(Violation) in
            try !complaints().isEmpty
        }
    }

    private func hear(_ sentences: [String]) -> [String] {
        for sentence in sentences where !heard.contains(sentence) {
            scene.trace?(.info, "the operator reads: \(sentence)")
            heard.append(sentence)
        }
        return sentences
    }

    // MARK: Obeying

    /// Takes the first steps, and then follows advice until there is none, or none that is new.
    /// What a command advises comes before the steps that were waiting, and a refused one is tried again after it.
    func attend(beginningWith first: [Advice] = []) throws(Violation) {
        var (waiting, attempts) = (first, [Advice: Int]())
        while true {
            if waiting.isEmpty { waiting = try complaints().flatMap(Advice.all) }
            waiting.removeAll { attempts[$0, default: 0] >= Self.attemptLimit }
            guard let advice = waiting.first else { return }
            attempts[advice, default: 0] += 1
            scene.trace?(.info, "the operator follows: \(advice)")
            let response = try follow(advice)
            let next = response.sentences.flatMap(Advice.all).filter { $0 != advice }
            waiting = next + (next == [.deleteTopics] ? [advice] : [])
            try scene.pass(milliseconds: 300)
        }
    }

    private func follow(_ advice: Advice) throws(Violation) -> ManageArchiveResponse {
        switch advice {
        case .resume: return try run(ManageArchiveRequest(.resume))
        case .restore(let folder): return try restore(folder)
        case .deleteTopics: try deleteTopics()
        case .createBucket: seed.check.bucket.exists = true
        case .unknown(let word):
            throw Violation("a message advises apus archive \(word), which the operator lacks")
        }
        return ManageArchiveResponse()
    }

    /// Repeats the request until it succeeds, or its refusal advises something else.
    private func run(_ request: ManageArchiveRequest) throws(Violation) -> ManageArchiveResponse {
        let response = try seed.insist(on: request, version: 0) {
            BrokerID(1)
        } until: {
            $0.errorCode == 0
                || $0.errorCode != ErrorCode.kafkaStorageError.rawValue
                    && !Advice.all(in: $0.errorMessage ?? "").isEmpty
        }
        _ = hear(response.sentences)
        return response
    }

    private func restore(_ folder: String?) throws(Violation) -> ManageArchiveResponse {
        var request = ManageArchiveRequest(.planRestore)
        request.folder = folder
        let plan = try run(request)
        guard plan.errorCode == 0, plan.state == "restoring" else { return plan }
        (request.command, request.folder) = (ArchiveCommand.restore.rawValue, plan.folder)
        let response = try run(request)
        if response.errorCode == 0 { whenRestored(plan) }
        return response
    }

    private func deleteTopics() throws(Violation) {
        let request = MetadataRequest.with { $0.topics = nil }
        let listed = try seed.insist(on: request, version: 12) { _ in true }
        for topic in listed.topics where !topic.isInternal { try seed.deleteTopic(topic.topicId) }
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
        (self.command, timeoutMs) = (command.rawValue, 2000)
    }
}

extension ManageArchiveResponse {
    fileprivate var sentences: [String] { (errorMessage.map { [$0] } ?? []) + warnings }
}

internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Files of another topic are removed by hand, and then that topic is deleted. No node may end, and the topic can be
/// created again.
struct DeletedTopicBreakage: Breakage {
    enum Place: String, CaseIterable, Sendable {
        case running = "on the running node"
        case everywhere = "on all running nodes"
        case stopped = "on the stopped node"
    }

    let kind: FileKind
    let place: Place

    private static let topic = "doomed"
    private static let directory = "/data/\(topic)-0"

    var name: String { "topic deleted, after \(kind) was removed \(place.rawValue)" }

    var terms: BreakageTerms { BreakageTerms(mayBeNamed: false) }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        guard trial.target.hasReplica else { return [] }
        return ["*", "oldest.*", "newest.*"].flatMap { name in
            Place.allCases.map { Self(kind: FileKind("\(directory)/\(name)"), place: $0) }
        }
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        let (cluster, victim) = (trial.cluster, trial.victim)
        try Self.fillTopic(in: cluster)
        if place == .stopped { try cluster.stop([victim]) }
        for node in place == .everywhere ? cluster.brokers : [victim] {
            node.change { kind.suffer(.removed, on: &$0) }
        }
        cluster.send(DeleteTopicsRequest(Self.topic), version: 4)
        victim.start()
    }

    func conclude(in trial: BreakageTrial) throws(Violation) {
        let keeper = trial.cluster.brokers.first { $0.content.node(Self.directory) != nil }
        try require(keeper == nil, "node \(keeper?.id ?? 0) keeps the deleted topic")
        try Self.fillTopic(in: trial.cluster)
    }

    /// Creates it with three segments.
    private static func fillTopic(in cluster: WatchedCluster) throws(Violation) {
        let settings = [("internal.segment.bytes", "200"), ("file.delete.delay.ms", "1000")]
        try cluster.createTopic(topic, partitions: 1, settings: settings)
        let value = RecordMark(producer: 0, number: 0).encoded(padding: 100)
        let batch = RecordBatchBuilder.batch([(nil, value)], at: cluster.scene.agenda.clock.wall())
        try cluster.until { () throws(Violation) in
            for broker in cluster.brokers {
                _ = try cluster.call(broker, ProduceRequest(batch, to: topic), version: 9)
            }
            let isFilled = cluster.brokers.allSatisfy {
                $0.content.segments(in: directory).count > 2
            }
            return isFilled ? nil : "topic \(topic) takes no records"
        }
    }
}

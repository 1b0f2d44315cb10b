internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A node breaks while all brokers create or delete many partitions on slow disks.
struct DuringBulkWork: Breakage {
    enum Work: String, CaseIterable, Sendable {
        case creation, deletion
    }

    let work: Work
    /// nil if nothing else goes wrong.
    let base: (any Breakage)?

    private static let topic = "bulk"
    /// The disks take as long as for 3,000 partitions with syncs of 10 ms, and the simulation a tenth of the time.
    private static let (partitions, syncMilliseconds): (Int, Int64) = (300, 100)

    var name: String { "during bulk \(work.rawValue), \(base?.name ?? "nothing else")" }

    var terms: BreakageTerms {
        (base?.terms ?? BreakageTerms(mayBeNamed: false)).with { $0.duration = 30_000 }
    }

    static func all(like trial: BreakageTrial) -> [any Breakage] {
        let alone: [(any Breakage)?] = trial.target.role == .leader ? [nil] : []
        return (alone + [ProcessBreakage.killed, LinkBreakage.isolation]).flatMap { base in
            Work.allCases.map { Self(work: $0, base: base) }
        }
    }

    func inflict(in trial: BreakageTrial) throws(Violation) {
        let cluster = trial.cluster
        if work == .deletion {
            try cluster.createTopic(Self.topic, partitions: Self.partitions)
            try cluster.scene.pass(milliseconds: 3000)
        }
        for broker in cluster.brokers { broker.slowDisk(syncMilliseconds: Self.syncMilliseconds) }
        // The active controller would respond only when its logs are done, and hold up the health check's connection.
        cluster.avoided = [trial.victim, try cluster.activeController()].compactMap { $0?.id }
        switch work {
        case .creation:
            let request = CreateTopicsRequest(Self.topic, partitions: Self.partitions, replicas: 3)
            cluster.send(request, version: 5)
        case .deletion: cluster.send(DeleteTopicsRequest(Self.topic), version: 4)
        }
        try cluster.scene.pass(milliseconds: 1000)
        try base?.inflict(in: trial)
    }

    func conclude(in trial: BreakageTrial) throws(Violation) {
        let first = TopicPartition(topic: Self.topic, partition: PartitionIndex(0))
        let exists = trial.cluster.brokers.image?.partition(first) != nil
        try require(exists == (work == .creation), "the \(work.rawValue) has not happened")
    }
}

internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A client that an interleaved run has beside its producers and consumers. It repeats one `step` until it is stopped.
///
/// It asks the node that the newest metadata names, so its requests meet each change of leader early.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
class SideClient: @unchecked Sendable {
    let name: String
    unowned let scene: ClusterScene
    let link: ClusterLink
    var random: SeededRandom
    /// Counts what it has completed and checked.
    var progress = 0
    /// Milliseconds between two steps.
    private let pace: ClosedRange<Int64>

    init(_ name: String, pace: ClosedRange<Int64>, in scene: ClusterScene, seed: UInt64) {
        (self.name, self.pace, self.scene) = (name, pace, scene)
        random = SeededRandom(seed: seed)
        let topic = SimulatedTopic(name, partitions: 0, judge: scene.judge)
        link = ClusterLink(name, of: topic, in: scene, seed: random.next())
    }

    func start() {
        link.start()
        stepLater()
    }

    func stop() { link.stop() }

    /// Does one thing, and calls `stepLater` when that is done.
    func step() {}

    func stepLater() { link.later(pace) { [self] in step() } }

    func partition(_ topic: String, _ index: Int32 = 0) -> PartitionImage? {
        scene.nodes.image?.partition(TopicPartition(topic: topic, partition: PartitionIndex(index)))
    }

    /// Whether a response has no error. An error that clients do not retry is illegal.
    ///
    /// - Parameter code: nil if the connection was lost.
    func succeeded(_ code: Int16?, _ what: String, allowing allowed: [ErrorCode] = []) -> Bool {
        guard let code, code != 0 else { return code == 0 }
        let error = ErrorCode(rawValue: code)
        scene.judge.require(
            error.map { $0.mayHaveMoved || allowed.contains($0) } ?? false,
            "\(name): \(what) fails with \(error.map { "\($0)" } ?? "\(code)")")
        return false
    }
}

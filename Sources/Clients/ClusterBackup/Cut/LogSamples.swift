internal import ApusClient
internal import ApusPrimitives

/// Samples of a running cluster, taken one after another: the high watermarks of all partitions, then
/// the states of all transactions, then the high watermarks again, and so on.
///
/// A sample is not from one moment, but it is complete before the next one begins.
struct LogSamples {
    /// Where a producer's latest transaction stood, according to its coordinator.
    enum Phase {
        /// It has no markers yet.
        case open
        /// It has all its records, and any of its markers.
        case ending
        /// It has all its markers, and the next transaction has no records yet.
        case ended

        init?(state: String) {
            switch state {
            case "Ongoing": self = .open
            case "PrepareCommit", "PrepareAbort": self = .ending
            case "Empty", "CompleteCommit", "CompleteAbort": self = .ended
            default: return nil
            }
        }
    }

    /// Each partition's high watermark in each sample.
    var ends: [TopicPartition: [Offset]] = [:]
    /// `phases[n]` is from between the samples `n` and `n + 1`. It may lack any producer.
    var phases: [[ProducerID: Phase]] = []

    /// The number of the last sample.
    var last: Int { phases.count }

    /// The number of the first sample that shows the offset; `last + 1` if none does.
    func firstShowing(_ offset: Offset, of partition: TopicPartition) -> Int {
        ends[partition]?.firstIndex { offset < $0 } ?? last + 1
    }
}

extension LogSamples {
    /// How long the coordinators may take to respond, and how many states are kept in all.
    private static let listingMilliseconds: Int64 = 10_000
    private static let mostPhases = 2_000_000

    /// Takes up to `count` samples, and at least two.
    init(_ count: Int, of partitions: [TopicPartition], _ cluster: Cluster) async throws {
        self.init()
        var kept = 0
        while true {
            for (partition, end) in try await cluster.offsets(of: partitions, at: .latest) {
                ends[partition, default: []].append(end)
            }
            if last > 0, last + 1 >= count || kept > Self.mostPhases { return }
            phases.append(await Self.phases(cluster))
            kept += phases[last - 1].count
        }
    }

    /// Empty unless every broker responds, since a former coordinator may list an outdated state.
    private static func phases(_ cluster: Cluster) async -> [ProducerID: Phase] {
        let limit = cluster.clock.monotonic().adding(milliseconds: listingMilliseconds)
        guard let (listed, failures) = try? await Admin(cluster, by: limit).listTransactions(),
            failures.isEmpty
        else { return [:] }
        return Dictionary(grouping: listed, by: \.producer).compactMapValues {
            $0.count == 1 ? Phase(state: $0[0].state) : nil
        }
    }
}
